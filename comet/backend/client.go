package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/loglimit"
)

const (
	questionTimeout = 3 * time.Second
	callTimeout     = 8 * time.Second
	// requestBudget is for all questions that one request of a client causes. CometD's clients give up on a request
	// after 10 s, and would then stay in their session without the subscriptions.
	requestBudget = 9 * time.Second
	// idleTimeout is below that of common servers, so that a call, which is never repeated, does not meet a closing connection.
	idleTimeout = 1500 * time.Millisecond

	maxDecision = 16 << 10 // bytes; the claims in it stay with a session, as those of a token do
	maxResult   = 256 << 10
)

// attributeBegun marks a session for which the backend has decided on a subscribe.
const attributeBegun = "halley.backend.begun"

// Unavailable is what clients are told if the backend has not said yes or no.
const Unavailable = "backend_unavailable"

// ErrRefused is the backend's clear no. After any other error, it may be asked again later.
var ErrRefused = errors.New("refused")

// Client asks one backend. Its methods may be called from any goroutine.
type Client struct {
	// fixed after construction
	cfg                        Config
	url                        *url.URL
	keys                       [][]byte
	log                        *zap.Logger
	handshakes, permits, calls *lane
	requests                   *prometheus.CounterVec
	durations                  *prometheus.HistogramVec
	life                       context.Context
	stop                       context.CancelFunc

	warnings, outages, recoveries loglimit.Limiter
}

// New creates a client for a server with these settings. It starts nothing; see [Client.Run].
func New(cfg Config, server *comet.Config) (*Client, error) {
	if err := cfg.Validate(server); err != nil {
		return nil, fmt.Errorf("backend: %w", err)
	}
	u, err := parseURL(cfg.URL)
	if err != nil {
		return nil, fmt.Errorf("backend: backend-url: %w", err)
	}
	c := &Client{
		cfg: cfg, url: u,
		log:        cmp.Or(cfg.Log, zap.NewNop()).Named("backend").With(zap.String("backend", u.Host)), // the rest may be a secret
		handshakes: newLane(questionTimeout, maxDecision), permits: newLane(questionTimeout, maxDecision), calls: newLane(callTimeout, maxResult),
	}
	c.keys, _ = parseSecrets(cfg.Secret) // validated
	c.requests, c.durations = newMetrics()
	c.life, c.stop = context.WithCancel(context.Background())
	if cfg.Transport == nil {
		transport := &http.Transport{
			DialContext:         (&net.Dialer{Timeout: questionTimeout}).DialContext,
			TLSHandshakeTimeout: questionTimeout, MaxIdleConnsPerHost: 3 * maxRunning, IdleConnTimeout: idleTimeout,
			MaxResponseHeaderBytes: 64 << 10, DisableCompression: true,
		}
		if u.Scheme == "https" { // or the proxy could read cookies and forge answers
			transport.Proxy = http.ProxyFromEnvironment
		}
		c.cfg.Transport = transport
	}
	return c, nil
}

// Run waits until ctx ends, and then ends all requests and connections.
func (c *Client) Run(ctx context.Context) error {
	<-ctx.Done()
	c.stop()
	(&http.Client{Transport: c.cfg.Transport}).CloseIdleConnections()
	return nil
}

// Cookie returns [Config.Cookie]. A nil client has none.
func (c *Client) Cookie() string {
	if c == nil {
		return ""
	}
	return c.cfg.Cookie
}

// Identify asks whose cookie the handshake m has. The caller must have seen to [comet.Message.OriginChecked].
func (c *Client) Identify(m *comet.Message) (Identity, error) {
	addr := m.From.ClientAddr()
	party := addr.String()
	if network, err := addr.Prefix(64); err == nil { // one IPv6 client has all of these
		party = network.String()
	}
	return ask(c.life, c, question{c.handshakes, party, "handshake", c.LoginOf(m), false}, readIdentity)
}

// MaySubscribe asks whether the sender of m may subscribe to a channel or pattern; nil means yes. An empty user is none.
func (c *Client) MaySubscribe(m *comet.Message, user, channel string) error {
	// A subscribe without an answer costs a session all that it has. So those that have begun go first: in a herd that
	// took turns, hardly any would get all its answers, and the rest would begin again without end.
	begun := m.From.Attribute(attributeBegun) != nil
	err := c.permit(m, "subscribe", operation{User: userName(user), Channel: channel}, begun)
	if !begun && (err == nil || errors.Is(err, ErrRefused)) {
		m.From.SetAttribute(attributeBegun, true)
	}
	return err
}

// MayPublish is like [Client.MaySubscribe], and also shows the backend the data of m.
func (c *Client) MayPublish(m *comet.Message, user, channel string) error {
	return c.permit(m, "publish", operation{userName(user), channel, m.Data}, false)
}

func (c *Client) permit(m *comet.Message, kind string, o operation, urgent bool) error {
	ctx, cancel := context.WithDeadline(c.life, m.Arrived().Add(requestBudget))
	defer cancel()
	_, err := ask(ctx, c, question{c.permits, o.party(m.From), kind, o, urgent}, readPermission)
	return err
}

// Install has the backend answer the messages on [Config.Channels]. userOf returns the user of a session, or "".
func (c *Client) Install(s *comet.Server, userOf func(*comet.Session) string) error {
	call := func(ctx context.Context, m *comet.Message) (any, error) {
		o := operation{userName(userOf(m.From)), bayeux.CleanChannel(m.Channel), m.Data}
		result, err := ask(ctx, c, question{c.calls, o.party(m.From), "call", o, false}, readResult)
		if err == nil {
			return result, nil
		}
		text := Unavailable // the cause is for the operator
		if r, ok := errors.AsType[refusal](err); ok {
			text = string(r)
		}
		return nil, &comet.Failure{Data: map[string]string{"error": text}}
	}
	for _, name := range widest(c.cfg.Channels) {
		if _, err := s.HandleCall(strings.TrimPrefix(name, "/service/"), call); err != nil {
			return fmt.Errorf("backend: backend-channels: %w", err)
		}
	}
	return nil
}

// widest leaves out the channels that another covers, so that no message is sent twice.
func widest(channels []string) (kept []string) {
	for _, name := range channels {
		name = bayeux.CleanChannel(name)
		if !slices.ContainsFunc(kept, func(other string) bool { return bayeux.Covers(other, name) }) {
			kept = append(slices.DeleteFunc(kept, func(other string) bool { return bayeux.Covers(name, other) }), name)
		}
	}
	return kept
}

// operation is the data of a request about a channel.
type operation struct {
	User    userName       `json:"user"`
	Channel string         `json:"channel"`
	Data    bayeux.RawJSON `json:"data,omitempty"`
}

// party returns whose share the request takes: more sessions do not give a user more.
func (o operation) party(s *comet.Session) string {
	if o.User != "" {
		return "user " + string(o.User)
	}
	return s.ID()
}

// userName is null in JSON if it is empty, so that no backend takes it for a name.
type userName string

func (u userName) MarshalJSON() ([]byte, error) {
	if u == "" {
		return []byte("null"), nil
	}
	return []byte(bayeux.String(string(u))), nil
}
