package comet

import (
	"github.com/halleycomet/halley/bayeux"
)

// SendToPeers queues a message on one of the cloud's own channels (/oort/…, /seti/…) for the other comets that have
// subscribed to it, or with a sessionID for that one alone. It returns for how many. An *oort.Cloud calls it for its
// components. The data must be valid JSON. Listeners and extensions do not see the message.
//
// A subscription to a pattern does not count: a CometD server that observes /** may pass on to its clients what it gets.
func (s *Server) SendToPeers(channel string, data bayeux.RawJSON, sessionID string) (copies int) {
	if !protected(channel) {
		return 0
	}
	out := newOutgoing(channel, []byte(`{"channel":`+bayeux.String(channel)+`,"data":`+data+`}`), 0)
	for _, peer := range s.channels.subscribersOf(channel) {
		if sessionID != "" && peer.id != sessionID {
			continue
		}
		if why, ok := peer.enqueue(out); ok {
			copies++
		} else {
			s.overflow(peer, why, out)
		}
	}
	return copies
}

// PeerHasRoom reports whether the queue of another comet's session is empty, or would be half full at most with so many
// more bytes. An *oort.Cloud calls it for its components.
func (s *Server) PeerHasRoom(sessionID string, bytes int) bool {
	peer := s.sessions.find(sessionID)
	if peer == nil {
		return true // nothing can overflow
	}
	peer.mu.Lock()
	defer peer.mu.Unlock()
	maxMessages, maxBytes := peer.queueLimits()
	messages, queued := peer.mailbox.Len(), peer.mailbox.Bytes()
	if peer.countsLocked() {
		messages, queued = peer.mailbox.Unwritten()
	}
	return messages == 0 || messages < maxMessages/2 && bytes <= maxBytes/2-queued
}

// peerSubscribed tells the cloud of a new subscription to one of its own channels.
func (s *Server) peerSubscribed(peer *session, channel string) {
	if c, ok := s.cloud.(interface{ PeerSubscribed(string, string) }); ok {
		c.PeerSubscribed(peer.id, channel)
	}
}

// subscribersOf returns the sessions that have subscribed to exactly this name.
func (c *channels) subscribersOf(name string) (all []*session) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if ch := c.byName[name]; ch != nil {
		for _, sub := range ch.subscribers {
			all = append(all, sub.session)
		}
	}
	return all
}
