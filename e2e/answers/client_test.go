//go:build e2e

package answers

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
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
	host *host
	tab  string // its name there
	does string

	mu     sync.Mutex
	events []peer.Event // guarded by mu
}

// start starts a client, which subscribes to a channel after each handshake.
func start(t *testing.T, h *host, k kind, does, url, channel string) *client {
	t.Helper()
	c := &client{kind: k, host: h, does: does}
	h.enter(c)
	open := map[string]any{"cmd": "open", "url": url, "transport": k.transport, "defaults": true}
	if k.in == inBrowser {
		// Faye uses callback-polling from another origin only. There are no cookies then, so all tabs may share a jar,
		// and with it their processes. Each has a name of its own for the balancer: tabs share six connections to one.
		open["library"], open["page"], open["jar"] = k.project, elsewhere, "all"
		open["url"] = strings.Replace(url, "127.0.0.1", "tab-"+c.tab+".localhost", 1)
	}
	c.tell(t, open)
	c.tell(t, map[string]any{"cmd": "subscribe", "channel": channel})
	return c
}

func (c *client) String() string { return fmt.Sprintf("%s, %s, %s", c.library, c.transport, c.does) }

func (c *client) tell(t *testing.T, command map[string]any) {
	t.Helper()
	command["tab"] = c.tab
	line, err := json.Marshal(command)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.host.Send(string(line)); err != nil {
		t.Error(err)
	}
}

func (c *client) add(e peer.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.events = append(c.events, e)
}

// since returns the events from a time on.
func (c *client) since(at time.Time) []peer.Event {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, e := range c.events {
		if e.At >= at.UnixMilli() {
			return append([]peer.Event(nil), c.events[i:]...)
		}
	}
	return nil
}

// served returns how long it took the client to get a message from a time on, or from its own beginning if that was
// later; after a handshake since the trouble began, if it is to have made one.
func (c *client) served(began, since time.Time, anew bool) (took time.Duration, yes bool) {
	for _, e := range c.since(began) {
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

// named returns the events of a name; those about one publish, with a ref.
func (c *client) named(event, ref string) []peer.Event {
	return slices.DeleteFunc(c.since(time.Time{}), func(e peer.Event) bool { return e.Event != event || e.Ref != ref })
}

// outcomes is of how many publishes the client has told the outcome.
func (c *client) outcomes() (n int) {
	for _, e := range c.since(time.Time{}) {
		if e.Event == "published" {
			n++
		}
	}
	return n
}

// story is what the client went through from a time on. Of messages, and of publishes with the same outcome, only
// the first in a row stands there.
func (c *client) story(from, since time.Time) string {
	var b strings.Builder
	last := ""
	for _, e := range c.since(from) {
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
