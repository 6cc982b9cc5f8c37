package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/internal/metafields"
)

// Transport is the name of a transport, as in supportedConnectionTypes and connectionType.
type Transport string

const (
	WebSocket   Transport = "websocket"
	LongPolling Transport = "long-polling"
)

// Config is the configuration of a [Client]. Start with [DefaultConfig]. The client keeps its own copy.
//
// The On… callbacks all run on one goroutine, in the order of the events. Each may be nil, and may call the methods of
// the client.
type Config struct {
	// URL is the Bayeux endpoint of the server: http or https, or equivalently ws or wss.
	// Required.
	URL string

	// Transports are the transports to try, in this order. Default: WebSocket, then long-polling,
	// as in CometD's clients.
	Transports []Transport

	// HandshakeExt returns the ext object of a handshake. It is called for each handshake, on the
	// goroutine of Run, and must not block. If it is nil or returns nothing, there is no ext.
	HandshakeExt func() bayeux.RawJSON

	// MetaFields is an object whose members are added to each /meta/ message, for servers that take credentials there. Its
	// ext is merged with the message's own. It must have no other field of the protocol. Default: none.
	MetaFields bayeux.RawJSON

	// Header is added to every HTTP request, including WebSocket upgrades. Its Host replaces that of the URL, except
	// for TLS. Its cookies are sent with those that the server sets, which win if they have the same name.
	Header http.Header

	// Dial opens the TCP connections of both transports. Nil: net.Dialer.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	// TLS configures connections to https and wss URLs, for example the certificate authorities to
	// trust. It is copied. The server name is taken from the URL unless it is set. Nil: the
	// defaults of crypto/tls, with the system's authorities.
	TLS *tls.Config

	// GetTLS takes the place of TLS where the configuration changes, as when authorities are renewed. It
	// is called whenever a transport is opened, and must not block. Its result is copied.
	GetTLS func() *tls.Config

	// Proxy returns the HTTP proxy for a request, like the field of http.Transport. Default: the
	// proxy in the environment variables. Nil: none.
	Proxy func(*http.Request) (*url.URL, error)

	// MaxNetworkDelay is how long a reply may take, in addition to the time for which the server
	// may hold a /meta/connect. It also limits each dial with its upgrade, and each write. Default
	// 10 s, as in CometD's JavaScript client. With the ack extension (see Resume), a reply may take longer
	// while a batch of messages keeps coming.
	MaxNetworkDelay time.Duration

	// BackoffMin and BackoffMax limit the pause after a failure. The longest possible pause starts at BackoffMin and
	// doubles with each failure in a row, up to BackoffMax. The actual pause is a random 50 to 100 % of that, so that
	// clients that were cut off together do not come back together. Default 500 ms and 30 s.
	BackoffMin, BackoffMax time.Duration

	// MaxMessageSize is the largest frame or answer accepted, in bytes. Default 4 MiB.
	MaxMessageSize int64

	// Resume asks the server to keep what it has sent until this client has received it, so that
	// nothing is lost or duplicated when a connection breaks, and to send nothing larger than
	// MaxMessageSize. Halley's comets grant that to other comets (see [bayeux.ExtReceived]). Otherwise,
	// unless Durable is set, the server may grant CometD's ack extension. It then sends messages only
	// with connect replies. If one is too large or malformed, the rest of its batch is lost, and what
	// came before it may come again. Default off.
	Resume bool

	// Durable makes subscriptions to durable channels continue where they left off, across broken connections and new
	// sessions: OnMessage gets each message once and in its channel's order, or OnGap is called. Subscribe in
	// OnHandshake as always; if a subscribe is lost, the client begins a new session. Messages of other channels and
	// other servers come as without it. The package's overview has the details. Default off.
	Durable bool

	// MaxQueue is how many bytes of received messages may wait for OnMessage. If the queue is
	// full, the client first stops reading, so that the server's own limits apply. If it stays
	// full for MaxNetworkDelay, the client gives up the connection with [ErrOverflow]. Default 16
	// MiB.
	MaxQueue int

	// MaxInFlight is how many batches may wait for their replies. Further ones fail with
	// [ErrBusy]. Default 1024.
	MaxInFlight int

	// DisconnectTimeout limits the wait for the reply to the /meta/disconnect when the context of
	// Run ends. Default 2 s.
	DisconnectTimeout time.Duration

	// The callbacks; see the comment on Config.

	// OnHandshake is called with the reply to each successful handshake. The session is new and has no subscriptions.
	// The first /meta/connect is sent after OnHandshake has returned, so the requests that OnHandshake sends come
	// first. It must be quick, since servers end sessions whose first connect is late (CometD after 10 s).
	OnHandshake func(Reply)
	// OnConnect is called when the connection is established: after the first /meta/connect
	// of a session, and again after each OnBreak that the session survived.
	OnConnect func()
	// OnBreak is called when the connection is lost. The client tries to continue the same session.
	OnBreak func(error)
	// OnRetry is called after each failed attempt that will be followed by another: a dial, a
	// handshake or a /meta/connect. It is called in addition to the other callbacks, and after
	// them.
	OnRetry func(error)
	// OnDisconnect is called when the session of the last OnHandshake has ended. err is nil if the
	// client itself ended it. A new OnHandshake may follow.
	OnDisconnect func(err error)
	// OnMessage gets each message that is not a reply. The callback may keep the message.
	OnMessage func(*bayeux.Message)
	// OnGap is called if messages of a subscription may be missing in spite of Durable, before the messages that follow.
	// The subscription goes on.
	OnGap func(resume.Gap)

	// Log receives gaps at level Warn, new sessions and broken connections at Info, and retries at
	// Debug. Nil: nothing is logged.
	Log *zap.Logger
}

// DefaultConfig returns a configuration for the server at url, with all defaults set.
func DefaultConfig(url string) Config {
	return Config{
		URL:               url,
		Transports:        []Transport{WebSocket, LongPolling},
		Proxy:             http.ProxyFromEnvironment,
		MaxNetworkDelay:   10 * time.Second,
		BackoffMin:        500 * time.Millisecond,
		BackoffMax:        30 * time.Second,
		MaxMessageSize:    4 << 20,
		MaxQueue:          16 << 20,
		MaxInFlight:       1024,
		DisconnectTimeout: 2 * time.Second,
		Log:               zap.NewNop(),
	}
}

// Validate reports all bad fields at once, each by name.
func (c *Config) Validate() error {
	var errs []error
	bad := func(field, format string, args ...any) {
		errs = append(errs, fmt.Errorf("%s: %s", field, fmt.Sprintf(format, args...)))
	}
	if _, err := httpURL(c.URL); err != nil {
		errs = append(errs, fmt.Errorf("URL: %w", err))
	}
	if err := metafields.Check(c.MetaFields); err != nil {
		bad("MetaFields", "%v", err)
	}
	if len(c.Transports) == 0 {
		bad("Transports", "empty")
	}
	for i, t := range c.Transports {
		if t != WebSocket && t != LongPolling {
			bad("Transports", "%q is neither %s nor %s", t, WebSocket, LongPolling)
		}
		if slices.Contains(c.Transports[:i], t) {
			bad("Transports", "%q is listed twice", t)
		}
	}
	for _, d := range []struct {
		field string
		value time.Duration
	}{
		{"MaxNetworkDelay", c.MaxNetworkDelay},
		{"BackoffMin", c.BackoffMin},
		{"DisconnectTimeout", c.DisconnectTimeout},
	} {
		if d.value <= 0 {
			bad(d.field, "%v is not positive", d.value)
		}
	}
	if c.BackoffMax < c.BackoffMin {
		bad("BackoffMax", "%v is less than BackoffMin, %v", c.BackoffMax, c.BackoffMin)
	}
	if c.MaxMessageSize <= 0 {
		bad("MaxMessageSize", "%d is not positive", c.MaxMessageSize)
	}
	if c.MaxQueue <= 0 {
		bad("MaxQueue", "%d is not positive", c.MaxQueue)
	}
	if c.MaxInFlight <= 0 {
		bad("MaxInFlight", "%d is not positive", c.MaxInFlight)
	}
	return errors.Join(errs...)
}

// httpURL is the http or https URL of both transports.
func httpURL(raw string) (string, error) {
	u, err := url.Parse(raw)
	if err != nil {
		return "", err
	}
	secure := ""
	switch strings.ToLower(u.Scheme) {
	case "http", "ws":
	case "https", "wss":
		secure = "s"
	default:
		return "", fmt.Errorf("%q is not an http, https, ws or wss URL", raw)
	}
	if u.Hostname() == "" {
		return "", fmt.Errorf("%q has no host", raw)
	}
	if u.User != nil {
		return "", errors.New("must not contain a user name")
	}
	u.Fragment, u.RawFragment = "", ""
	u.Scheme = "http" + secure
	return u.String(), nil
}
