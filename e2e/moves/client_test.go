//go:build e2e

package moves

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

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

// said is a numbered message of one publisher.
type said struct {
	By  string `json:"by"`
	N   int    `json:"n"`
	Pad string `json:"pad,omitempty"`
}

func (m said) String() string {
	b, _ := json.Marshal(m) // two strings and a number
	return string(b)
}

// heard are the numbered messages that a client has got, in their order. None may have come twice, after a later one, or
// on a channel that the client does not listen to. A client that has given its connection up by itself, on a busy machine,
// still reads what is on it, beside what comes on the next: then the order is no matter.
func heard(t *testing.T, c *peer.Client, channels ...string) (all []said) {
	t.Helper()
	last, gaveUp := map[string]int{}, false
	for _, e := range c.All() {
		gaveUp = gaveUp || (e.Event == "broken" && strings.Contains(e.Error, "Timeout"))
		var m said
		if e.Event != "message" || json.Unmarshal(e.Data, &m) != nil || m.By == "" {
			continue
		}
		if !slices.Contains(channels, e.Channel) {
			t.Errorf("%s got number %d of %s on %s, which is for another client", c.Name, m.N, m.By, e.Channel)
		}
		if before := last[e.Channel+m.By]; m.N <= before && !gaveUp {
			t.Errorf("%s got number %d of %s on %s after %d", c.Name, m.N, m.By, e.Channel, before)
		}
		last[e.Channel+m.By] = m.N
		all = append(all, m)
	}
	return all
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
