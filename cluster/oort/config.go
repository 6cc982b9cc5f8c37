package oort

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/invalid"
	"github.com/halleycomet/halley/internal/net/perimeter"
)

// Config is the configuration of a [Cloud]. Start with [DefaultConfig].
type Config struct {
	// URL is this comet's Oort URL: the address of its Bayeux endpoint as other comets reach it
	// ("http://10.0.0.7:8081/cometd"), never that of a balancer. It identifies the comet in the cloud and is
	// compared as an exact string.
	URL string

	// Aliases are other URLs under which comets may contact this one. Handshakes made to any other
	// URL are refused, since CometD (Oort.isOortHandshake) requires exact equality, too.
	Aliases []string

	// Secret is the shared secret of the cloud (CometD's oort.secret). Comets that do not know it
	// are refused. Required.
	Secret string

	// OtherSecrets are accepted like Secret, and offered in their order to a comet that refuses it. They
	// let a cloud change its secret one comet at a time. All secrets then need at least 6 bytes. See [ParseSecrets].
	OtherSecrets []string

	// Static lists the Oort URLs of comets to link to directly, without finding them through [Members]. Links
	// to them are kept forever. The comet's own URL is ignored, so that all comets can share one list.
	Static []string

	// Channels are broadcast channels and patterns to observe on all comets even without local
	// subscribers (CometD's oort.channels). A CometD server forwards only these and its own oort.channels.
	Channels []string

	// MaxLinks limits the links that this comet opens, and separately the comets that may link to
	// it. Default 1024.
	MaxLinks int

	// MaxMessageSize is the maximum size in bytes of a message from another comet. Halley's comets
	// are informed of it and drop larger ones. It should exceed what clients of the others may
	// publish. Default 16 MiB.
	MaxMessageSize int64

	// ConfirmTimeout limits how long [Cloud.Confirmed] and [Cloud.AwaitCheckpoint] wait for the other comets, and how long a
	// comet that starts waits for one that makes no progress. Default 1 s.
	ConfirmTimeout time.Duration

	// JoinRetry is the pause before repeating a join, or a change of subscriptions, that the peer
	// has refused. Default 1 s, as in CometD.
	JoinRetry time.Duration

	// MaxNetworkDelay is how late a reply may be before the link counts as broken. Default 10 s, as
	// in CometD's clients.
	MaxNetworkDelay time.Duration

	// MinBackoff and MaxBackoff limit the pause before reconnecting a broken link, which doubles
	// with each attempt. Defaults 100 ms and 10 s. (CometD's links go from 1 s to 30 s in steps of
	// 1 s.) In the first 10 s after a break, a link also tries once a second.
	MinBackoff, MaxBackoff time.Duration

	// ForgetAfter is how long to dial an unreachable comet that is known only from another comet, or that the gossip
	// has given up while it may still have the link's session. A forgotten comet can rejoin by linking to this comet. Without a
	// cluster, comets also announce their peers again after each tenth of this time. Default 10 min. CometD
	// never forgets.
	ForgetAfter time.Duration

	// Dial opens the TCP connections of links. The default sends TCP keepalives after 2 s of silence, so that a link
	// notices in time when only its other end was reset. Links never use an HTTP proxy, whatever the environment says.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	// TLS is the configuration for links to https and wss URLs. Default nil: trust the CAs of the
	// system.
	TLS *tls.Config

	// GetTLS takes the place of TLS where the configuration changes, as when authorities are renewed. It
	// is called whenever a link is dialled, and must not block.
	GetTLS func() *tls.Config

	// StepBackAfter is how long this comet goes on serving without a link to a comet that ranks higher
	// (see "Stepping back" in the package overview). Default, also for 0: 10 s.
	StepBackAfter time.Duration

	// LeaveTimeout limits the goodbye to the other comets when Run ends. Default 2 s.
	LeaveTimeout time.Duration

	// Log receives the cloud's log. Default: nothing is logged.
	Log *zap.Logger
}

// DefaultConfig returns the defaults. URL and Secret are still required.
func DefaultConfig() Config {
	return Config{
		MaxLinks:        1024,
		MaxMessageSize:  16 << 20,
		ConfirmTimeout:  time.Second,
		JoinRetry:       time.Second,
		MaxNetworkDelay: 10 * time.Second,
		MinBackoff:      100 * time.Millisecond,
		MaxBackoff:      10 * time.Second,
		ForgetAfter:     10 * time.Minute,
		StepBackAfter:   defaultStepBackAfter,
		LeaveTimeout:    2 * time.Second,
		Log:             zap.NewNop(),
	}
}

// Validate reports all bad fields at once, each by name.
func (c *Config) Validate() error {
	var errs invalid.Errors
	validURL := func(u string) error {
		if err := checkURL(u); err != nil {
			return fmt.Errorf("%q: %w", u, err)
		}
		return nil
	}
	errs.Add("URL", validURL(c.URL))
	errs.Each("Aliases", c.Aliases, validURL)
	errs.Each("Static", c.Static, validURL)
	errs.Each("Channels", c.Channels, func(entry string) error {
		switch {
		case !bayeux.ValidChannel(entry):
			return fmt.Errorf("%q is not a channel name", entry)
		case !isObservable(entry):
			return fmt.Errorf("%q cannot be observed: not a broadcast channel, or reserved for the cluster", entry)
		}
		return nil
	})
	if c.Secret == "" {
		errs.Addf("Secret", "missing")
	}
	if slices.Contains(c.OtherSecrets, "") {
		errs.Addf("OtherSecrets", "one is empty")
	} else {
		errs.Add("Secret", perimeter.CheckSecrets(c.Secret, c.OtherSecrets))
	}
	if c.StepBackAfter < 0 {
		errs.Addf("StepBackAfter", "%v is negative", c.StepBackAfter)
	}
	if c.MaxLinks < 1 {
		errs.Addf("MaxLinks", "%d is less than 1", c.MaxLinks)
	}
	if n := len(c.Static); c.MaxLinks >= 1 && n > c.MaxLinks {
		errs.Addf("Static", "%d comets are more than MaxLinks, %d", n, c.MaxLinks)
	}
	if c.MaxMessageSize < 1 {
		errs.Addf("MaxMessageSize", "%d is less than 1", c.MaxMessageSize)
	}
	for _, d := range []struct {
		setting string
		value   time.Duration
	}{
		{"ConfirmTimeout", c.ConfirmTimeout}, {"JoinRetry", c.JoinRetry}, {"MaxNetworkDelay", c.MaxNetworkDelay},
		{"MinBackoff", c.MinBackoff}, {"ForgetAfter", c.ForgetAfter}, {"LeaveTimeout", c.LeaveTimeout},
	} {
		if d.value <= 0 {
			errs.Addf(d.setting, "%v is not positive", d.value)
		}
	}
	if c.MaxBackoff < c.MinBackoff {
		errs.Addf("MaxBackoff", "%v is less than MinBackoff, %v", c.MaxBackoff, c.MinBackoff)
	}
	if c.Log == nil {
		errs.Addf("Log", "missing")
	}
	return errs.Err()
}

// maxURLLen is the longest Oort URL accepted, in bytes.
const maxURLLen = 512

var (
	errURLScheme = errors.New("not an http, https, ws or wss URL")
	errURLHost   = errors.New("no host")
	errURLExtra  = errors.New("has user information, a query or a fragment")
	errURLLong   = fmt.Errorf("longer than %d bytes", maxURLLen)
)

// checkURL decides whether u may be an Oort URL. CometD asks for a scheme and a
// host; we also reject parts that no Bayeux endpoint URL has.
func checkURL(u string) error {
	if len(u) > maxURLLen {
		return errURLLong
	}
	p, err := url.Parse(u)
	if err != nil {
		return errURLScheme // the cause may quote a part of a password
	}
	switch p.Scheme {
	case "http", "https", "ws", "wss":
	default:
		return errURLScheme
	}
	if p.Hostname() == "" {
		return errURLHost
	}
	if p.User != nil || p.RawQuery != "" || p.ForceQuery || p.Fragment != "" {
		return errURLExtra
	}
	return nil
}
