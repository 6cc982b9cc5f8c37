package comet

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/invalid"
	"github.com/halleycomet/halley/internal/web/clientip"
	"github.com/halleycomet/halley/internal/web/origins"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// Validate reports all bad settings at once, each by name.
func (c *Config) Validate() error {
	var errs invalid.Errors
	if c.Name == "" {
		errs.Addf("name", "is missing")
	}
	if c.Tag != "" && !c.Tag.Valid() {
		errs.Addf("tag", "%q is not %d letters and digits", c.Tag, sticky.TagLen)
	}
	hasTrailingSlash := c.Path != "/" && strings.HasSuffix(c.Path, "/")
	if !strings.HasPrefix(c.Path, "/") || hasTrailingSlash || strings.ContainsAny(c.Path, "?#% ") {
		errs.Addf("path", "%q is not a path like /cometd", c.Path)
	}
	for _, d := range []struct {
		setting string
		value   time.Duration
	}{
		{"timeout", c.Timeout}, {"max-interval", c.MaxInterval}, {"sweep-period", c.SweepPeriod},
		{"write-timeout", c.WriteTimeout}, {"read-timeout", c.ReadTimeout}, {"idle-timeout", c.IdleTimeout},
		{"shutdown-timeout", c.ShutdownTimeout}, {"call-timeout", c.CallTimeout},
	} {
		if d.value < time.Millisecond {
			errs.Addf(d.setting, "%v is less than a millisecond", d.value)
		}
	}
	if c.Interval < 0 {
		errs.Addf("interval", "%v is negative", c.Interval)
	}
	if c.WebSocketIdleTimeout <= c.Timeout {
		errs.Addf("ws-idle-timeout", "%v does not exceed timeout %v", c.WebSocketIdleTimeout, c.Timeout)
	}
	if c.MaxProcessing > 0 && c.MaxProcessing <= c.Timeout {
		errs.Addf("max-processing", "%v does not exceed timeout %v; healthy clients would be disconnected", c.MaxProcessing, c.Timeout)
	}
	c.validateTransports(&errs)
	for _, n := range []struct {
		setting    string
		value, min int
	}{
		{"max-message-size", c.MaxMessageSize, 512}, {"max-queue", c.MaxQueue, 0},
		{"max-queue-bytes", c.MaxQueueBytes, c.MaxMessageSize}, {"peer-queue-factor", c.PeerQueueFactor, 1},
		{"max-total-queue-bytes", c.MaxTotalQueueBytes, c.MaxQueueBytes}, {"max-sessions", c.MaxSessions, 0},
		{"max-subscriptions", c.MaxSubscriptions, 0}, {"max-channels", c.MaxChannels, 0},
		{"drain-rate", c.DrainRate, 1}, {"max-session-calls", c.MaxSessionCalls, 1}, {"max-calls", c.MaxCalls, 1},
	} {
		if n.value < n.min {
			errs.Addf(n.setting, "%d is less than %d", n.value, n.min)
		}
	}
	if code := c.DuplicateMetaConnectHTTPResponseCode; code < 400 || code > 599 {
		errs.Addf("duplicate-meta-connect-http-response-code", "%d is not between 400 and 599", code)
	}
	if c.FullQueue != FullQueueCut && c.FullQueue != FullQueueDrop {
		errs.Addf("full-queue", "%q is neither cut nor drop", c.FullQueue)
	}
	errs.Each("lazy-channels", c.LazyChannels, func(entry string) error {
		_, _, err := parseLazy(entry)
		return err
	})
	errs.Each("publish-ext", c.PublishExt, checkPublishExt)
	c.validateDurable(&errs)
	_, err := origins.Parse(c.Origins)
	errs.Add("origins", err)
	_, err = clientip.ParseProxies(c.TrustedProxies)
	errs.Add("trusted-proxies", err)
	errs.Add("cors-headers", origins.CheckHeaders(c.CORSHeaders))
	errs.Join(c.Cookie.Validate())
	return errs.Err()
}

func (c *Config) validateTransports(errs *invalid.Errors) {
	if len(c.AllowedTransports) == 0 {
		errs.Addf("allowed-transports", "is empty; no client could connect")
	}
	for i, t := range c.AllowedTransports {
		switch {
		case !slices.Contains(transportNames[:], t):
			errs.Add("allowed-transports", invalid.Entry(i+1, fmt.Errorf("%q is not one of websocket, long-polling, callback-polling", t)))
		case slices.Contains(c.AllowedTransports[:i], t):
			errs.Add("allowed-transports", invalid.Entry(i+1, fmt.Errorf("%q is listed twice", t)))
		}
	}
	if !isToken(c.CallbackParameter) {
		errs.Addf("callback-parameter", "%q is not the name of a parameter", c.CallbackParameter)
	}
	if n := c.CallbackParameterMaxLength; n < 1 || n > bayeux.MaxCallbackLen {
		errs.Addf("callback-parameter-max-length", "%d is not between 1 and %d", n, bayeux.MaxCallbackLen)
	}
	if c.WebSocketProtocol != "" && !isToken(c.WebSocketProtocol) {
		errs.Addf("ws-protocol", "%q is not the name of a subprotocol", c.WebSocketProtocol)
	}
}

// isToken tells whether text is made of letters, digits, dots, dashes and underscores.
func isToken(text string) bool { return bayeux.ValidCallback(text) }
