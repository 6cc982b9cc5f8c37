package comet

import (
	"strings"

	"github.com/halleycomet/halley/comet/internal/journal"
)

// audience says which subscribers a message goes to.
type audience struct {
	ordinary, peers bool
	not             *session       // excluded even if subscribed
	keptIn          *string        // the log that has the message: peers that read it there do not get it
	entry           *journal.Entry // the message comes from the store: sessions with a cursor get it through that
}

// fanOut queues a message for every subscriber of name in the audience, once per session however many
// of its subscriptions match. encode is called at most once, and only if needed. fanOut returns the
// number of copies queued and two lists for the caller to handle: sessions whose queues had no room
// (see Server.overflow), and sessions with Outgoing extensions, which must run without locks.
//
// Whoever publishes on a protected channel, only peers get the message, also under a pattern such as /**.
func (c *channels) fanOut(name string, to audience, encode func() *outgoing) (copies int, full []overflow, extended []*session) {
	to.ordinary = to.ordinary && !protected(name)
	c.mu.RLock()
	defer c.mu.RUnlock()
	var out *outgoing
	matched := c.coveringLocked(make([]*channel, 0, 8), name)
	for i, ch := range matched {
		for _, sub := range ch.subscribers {
			if sub.peer && !to.peers || !sub.peer && !to.ordinary || sub.session == to.not || sub.session.subscribedToAny(matched[:i]) {
				continue
			}
			if to.keptIn != nil && sub.session.srv.durable.peers.reads(sub.session, *to.keptIn, name) {
				continue
			}
			if to.entry != nil && (sub.session.offer(to.entry) || sub.session.published(&to.entry.Record)) {
				continue
			}
			if sub.session.rewrites() {
				extended = append(extended, sub.session)
				continue
			}
			if out == nil {
				out = encode()
			}
			if why, ok := sub.session.enqueue(out); !ok {
				full = append(full, overflow{sub.session, why, out})
				continue
			}
			copies++
		}
	}
	return copies, full, extended
}

// coveringLocked appends those of [bayeux.Covering] that have subscribers, without allocating the names of the patterns.
func (c *channels) coveringLocked(found []*channel, name string) []*channel {
	var buf [128]byte
	look := func(prefix, wild string) {
		if ch := c.byName[string(append(append(buf[:0], prefix...), wild...))]; ch != nil {
			found = append(found, ch)
		}
	}
	look(name, "")
	end := strings.LastIndexByte(name, '/')
	look(name[:end], "/*")
	for ; end >= 0; end = strings.LastIndexByte(name[:end], '/') {
		look(name[:end], "/**")
	}
	return found
}

// overflow is a session whose queue is full.
type overflow struct {
	session *session
	why     Drop
	message *outgoing // for which there was no room
}

// subscribedToAny is called under the lock of the channels.
func (s *session) subscribedToAny(channels []*channel) bool {
	for _, ch := range channels {
		if s.subscriptions.of(ch.name) != nil {
			return true
		}
	}
	return false
}
