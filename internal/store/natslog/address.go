package natslog

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/halleycomet/halley/internal/invalid"
)

// Address says where a log is, and how to log in there. Most fields are those of jetstream.Config.
type Address struct {
	URLs   []string
	Engine interface{ InProcessConn() (net.Conn, error) }
	// IsTemporary says that the engine runs only for one command.
	IsTemporary bool

	Secrets                []string
	Token, CredentialsFile string
	TLS                    *tls.Config
}

// Check reports all mistakes.
func (a Address) Check(errs *invalid.Errors) {
	if (len(a.URLs) == 0) == (a.Engine == nil) {
		errs.Addf("URLs", "either URLs or an engine are needed, and not both")
	}
	errs.Each("URLs", a.URLs, func(raw string) error {
		u, name, err := parseURL(raw)
		switch {
		case err != nil:
			return err
		case name != a.LogName():
			return errors.New("all URLs need the same path")
		case u.User != nil && a.Token != "":
			return errors.New("has credentials, although there is a token")
		}
		return nil
	})
}

// Follow returns the address of the store to which this one's log has moved, if that needs nothing but the cloud's secrets. The
// other credentials are meant for this store, so they go to no other.
func (a Address) Follow(urls string) (Address, error) {
	next := Address{URLs: strings.Split(urls, ","), Secrets: a.Secrets}
	for _, raw := range next.URLs {
		switch u, name, err := parseURL(raw); {
		case err != nil:
			return next, errors.New("the new store has no URL")
		case u.User != nil:
			return next, errors.New("the new store needs credentials")
		case name != a.LogName():
			return next, errors.New("the log has another name in the new store")
		}
	}
	return next, nil
}

// DefaultName is that of a log whose URL has no path.
const DefaultName = "default"

// LogName returns the name of the log.
func (a Address) LogName() (name string) {
	if len(a.URLs) > 0 {
		_, name, _ = parseURL(a.URLs[0])
	}
	return cmp.Or(name, DefaultName)
}

var validName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)

// parseURL splits a URL into the server's and the name of the log. Its errors do not quote the URL, which may hold a
// token.
func parseURL(raw string) (server *url.URL, name string, err error) {
	u, err := url.Parse(raw)
	if err != nil || (u.Scheme != "nats" && u.Scheme != "tls") || u.Hostname() == "" || strings.ContainsAny(raw, "?#") {
		return nil, "", errors.New("not a URL like nats://host:4222 or tls://host:4222")
	}
	name = cmp.Or(strings.TrimPrefix(u.Path, "/"), DefaultName)
	if !validName.MatchString(name) {
		return nil, "", errors.New("the path names the log, with up to 64 letters, digits, - and _")
	}
	return &url.URL{Scheme: u.Scheme, User: u.User, Host: u.Host}, name, nil
}

// BufferedRecords limits what waits for a slow reader.
const BufferedRecords = 4096

// Dial connects to the node whose turn it is. The client's own reconnecting is off: it would keep requests waiting for
// answers that cannot come, and it gives up after some errors. What the server reports later goes to onError. The options
// replace those of a comet.
func (a Address) Dial(ctx context.Context, turn int, onError func(error), options ...nats.Option) (*nats.Conn, error) {
	opts := nats.GetDefaultOptions()
	opts.Name, opts.AllowReconnect, opts.SkipHostLookup = "halley", false, true
	opts.PingInterval, opts.FlusherTimeout, opts.SubChanLen = time.Second, 2*time.Second, BufferedRecords
	opts.Token, opts.TLSConfig = a.Token, a.TLS
	opts.AsyncErrorCB = func(_ *nats.Conn, _ *nats.Subscription, err error) { onError(err) }
	node := "engine"
	if a.Engine != nil {
		opts.InProcessServer = a.Engine
	} else {
		u, _, _ := parseURL(a.URLs[turn%len(a.URLs)])
		node, opts.Servers = u.Host, []string{u.String()}
		opts.CustomDialer = Dialer{Context: ctx, Secrets: a.Secrets}
	}
	if a.CredentialsFile != "" {
		options = append(options, nats.UserCredentials(a.CredentialsFile))
	}
	for _, option := range options {
		if err := option(&opts); err != nil {
			return nil, err
		}
	}
	conn, err := opts.Connect()
	if errors.Is(err, nats.ErrNoServers) {
		return nil, fmt.Errorf("no store responds at %s: %w", node, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", node, err)
	}
	if IsOlderThan(conn, oldestSupported) {
		defer conn.Close()
		return nil, fmt.Errorf("NATS %.20q is too old: durable channels need %v or later", conn.ConnectedServerVersion(), oldestSupported)
	}
	return conn, nil
}
