//go:build e2e

package answers

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/peer"
)

// kind is a client library over one of its transports, with its default options.
type kind struct {
	library   string
	transport string
	project   string // its directory under testdata/clients
	in        string // the directory whose process runs it
	// pause is for how long it lets a connection rest that has failed.
	pause time.Duration
}

// inBrowser is the directory of the program that has its clients in the tabs of a browser.
const inBrowser = "browser"

// elsewhere is the origin of pages. It is another than a balancer's.
const elsewhere = "http://localhost:8000"

// client is one client of a host.
type client struct {
	kind
	*peer.Client
	host *peer.Host
	does string
}

// tabs counts the clients in browsers.
var tabs atomic.Int32

// start starts a client, which subscribes to a channel after each handshake, and leaves when the test ends.
func start(t *testing.T, h *peer.Host, k kind, does, url, channel string) *client {
	t.Helper()
	o := peer.Options{Project: k.project, URL: url, Transport: k.transport, Defaults: true}
	if k.in == inBrowser {
		// Faye uses callback-polling from another origin only. There are no cookies then, so all tabs may share a jar,
		// and with it their processes. Each has a name of its own for the balancer: tabs share six connections to one.
		o.Page, o.Jar = elsewhere, "all"
		o.URL = strings.Replace(url, "127.0.0.1", fmt.Sprintf("tab-%d.localhost", tabs.Add(1)), 1)
		o.PageErrors = true // a script that comes after its client has given it up finds no callback
	}
	c := &client{kind: k, Client: h.Open(t, o), host: h, does: does}
	c.Subscribe(channel)
	return c
}

func (c *client) String() string { return fmt.Sprintf("%s, %s, %s", c.library, c.transport, c.does) }

// served returns how long it took the client to get a message from a time on, or from its own beginning if that was
// later; after a handshake since the trouble began, if it is to have made one.
func (c *client) served(began, since time.Time, anew bool) (took time.Duration, yes bool) {
	for _, e := range c.From(began) {
		at := time.UnixMilli(e.At)
		switch {
		case e.Event == "opened" && at.After(since):
			since = at
		case e.Event == "handshake" && e.OK:
			anew = false
		case e.Event == "message" && !anew && !at.Before(since.Truncate(time.Millisecond)):
			return at.Sub(since), true
		}
	}
	return time.Since(since), false
}

// story is what the client went through from a time on. Of messages, and of publishes with the same outcome, only
// the first in a row stands there.
func (c *client) story(from, since time.Time) string {
	var b strings.Builder
	last := ""
	for _, e := range c.From(from) {
		outcome := ""
		switch e.Event {
		case "message", "connected", "broken", "opened":
		case "state":
			outcome = " " + e.Transport
		default:
			outcome = fmt.Sprintf(" ok=%v", e.OK)
		}
		line := fmt.Sprintf("%s%s %s %s", e.Event, outcome, e.Error, e.Advice)
		if line == last {
			continue
		}
		last = line
		fmt.Fprintf(&b, "\n\t%6d ms  %s", time.UnixMilli(e.At).Sub(since).Milliseconds(), line)
	}
	return b.String()
}
