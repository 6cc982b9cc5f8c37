package comet

import (
	"slices"

	"github.com/halleycomet/halley/bayeux"
)

// A client with acknowledgements gets the same messages until it confirms them. If it cannot read one of them, as when its
// JSON parser fails, it never gets any other. Only a new session helps. Halley's client counts single messages and can read
// them all, so its repeats come from broken connections, and end nothing.

// maxBatchRequests is the request for the same batch, in a row, at which a session ends. The earlier ones leave room for
// connections that break.
const maxBatchRequests = 5

// asksAgainLocked reports whether a connect asks for messages that were sent before, and confirms none. It is called before
// the connect takes effect.
func (s *session) asksAgainLocked(a connectRequest) bool {
	return s.isRemoteClient() && s.usesAcksLocked() && a.ack.given && s.mailbox.LacksFirstBatch(a.ack.number)
}

// countRepeatLocked is called for each connect, and reports whether its client is taken to be unable to read its batch.
func (s *session) countRepeatLocked(a connectRequest) (isUnreadable bool) {
	if !s.asksAgainLocked(a) {
		s.batchRepeats = 0
		return false
	}
	s.batchRepeats++
	const firstRequest = 1
	return firstRequest+s.batchRepeats >= maxBatchRequests
}

// unconfirmedChannels returns the channels of the oldest messages that the client has not confirmed.
func (s *session) unconfirmedChannels() []string {
	const maxMessages = 10
	s.mu.Lock()
	defer s.mu.Unlock()
	var channels []string
	for _, o := range s.mailbox.All()[:min(s.mailbox.Len(), maxMessages)] {
		channels = append(channels, truncateForLog(bayeux.RawJSON(o.json).Field("channel").Text()))
	}
	slices.Sort(channels)
	return slices.Compact(channels)
}
