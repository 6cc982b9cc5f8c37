package oort

import (
	"strings"
	"testing"
)

// The consistency check, which the other tests rely on, detects corrupted state.
func TestConsistencyCheck(t *testing.T) {
	c, _ := newTestCloud(t, nil)
	const channel = "/a"
	c.Interest(channel, true)
	c.handshakeFrom(t, "session", extOf(urlB, "b"))
	l := c.joinedLink(urlB, "b")
	l.subscriptions[channel] = subscriptionConfirmed
	for _, d := range []struct {
		want   string
		damage func() (repair func())
	}{
		{"a session that is not its own", func() func() {
			p := c.sessions["session"]
			c.sessions["session"] = &peer{}
			return func() { c.sessions["session"] = p }
		}},
		{"1 peers have 2 sessions", func() func() {
			c.sessions["other"] = &peer{}
			return func() { delete(c.sessions, "other") }
		}},
		{"is observed for nobody", func() func() {
			c.interests[channel].local = false
			return func() { c.interests[channel].local = true }
		}},
		{"which is confirmed", func() func() {
			c.confirmWaits[confirmation{channel: channel}] = &confirmWait{waiting: 1}
			return func() { clear(c.confirmWaits) }
		}},
		{"mute is true", func() func() {
			l.muted.Store(true)
			return func() { l.muted.Store(false) }
		}},
		{"a duplicate of one that is not there", func() func() {
			l.duplicateOf = &link{}
			return func() { l.duplicateOf = nil }
		}},
		{"a session that has ended", func() func() {
			l.state = Dialing
			return func() { l.state = Joined }
		}},
		{"nobody is going to subscribe", func() func() {
			delete(l.subscriptions, channel)
			return func() { l.subscriptions[channel] = subscriptionConfirmed }
		}},
		{"nobody is going to unsubscribe", func() func() {
			l.subscriptions["/b"] = subscriptionConfirmed
			return func() { delete(l.subscriptions, "/b") }
		}},
	} {
		repair := d.damage()
		if err := c.consistencyCheck(); err == nil || !strings.Contains(err.Error(), d.want) {
			t.Errorf("%s: found %v", d.want, err)
		}
		repair()
	}
}
