//go:build e2e

package moves

import (
	"fmt"
	"strings"
	"time"

	"github.com/halleycomet/halley/e2e/internal/delivery"
	"github.com/halleycomet/halley/e2e/internal/peer"
)

// session is the clientId that a client has now.
func session(c *peer.Client) (id string) {
	for _, e := range c.All() {
		if e.Event == "handshake" && e.OK {
			id = e.ClientID
		}
	}
	return id
}

// served tells when a client got its first message in a session that it made since a mark.
func served(c *peer.Client, mark int) (at time.Time, yes bool) {
	anew := false
	for _, e := range c.All()[mark:] {
		anew = anew || (e.Event == "handshake" && e.OK)
		if anew && e.Event == "message" {
			return time.UnixMilli(e.At), true
		}
	}
	return time.Time{}, false
}

// closed tells how a client's connection ended since a mark, if one did. A connect that was answered, and refused, is no
// such end.
//
// Faye's client gives its socket up when it is told to handshake, so only what comes before that counts. Its change to a new
// socket can fail in several ways with any server. For example, CometD answers its held poll with the status 500.
func closed(c *peer.Client, mark int) string {
	for _, e := range c.All()[mark:] {
		isToldToHandshake := e.Event == "broken" && strings.HasPrefix(e.Error, "402:")
		switch {
		case isToldToHandshake && c.Project == "faye":
			return ""
		case e.Event == "broken" && !isToldToHandshake:
			return e.Error
		}
	}
	return ""
}

// reader records what a client gets on these channels, and tells its story if that is wrong.
func reader(c *peer.Client, channels ...string) *delivery.Reader {
	r, began := c.Reader(channels...), time.Now()
	r.Story = func() string { return story(c, 0, began) }
	return r
}

// still is the error of a client that waits: it tells its story once that is read.
type still struct {
	client *peer.Client
	mark   int
	since  time.Time
}

func (s still) Error() string { return "what it went through:" + story(s.client, s.mark, s.since) }

// story is what a client went through since a mark. Of messages only the first in a row stands there.
func story(c *peer.Client, mark int, since time.Time) string {
	var b strings.Builder
	events := c.All()[mark:]
	isMessage := func(i int) bool { return i >= 0 && i < len(events) && events[i].Event == "message" }
	for i, e := range events {
		if isMessage(i-1) && isMessage(i) && isMessage(i+1) {
			continue // the first and the last of a run are enough
		}
		fmt.Fprintf(&b, "\n\t%6d ms  %s %s %.150s %s %s", time.UnixMilli(e.At).Sub(since).Milliseconds(), e.Event, e.Channel, e.Error, e.Advice, e.Ext)
	}
	return b.String()
}
