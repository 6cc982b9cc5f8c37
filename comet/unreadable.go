package comet

import (
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
)

// Some valid messages make Faye's client throw, or stall the link of a CometD server. They are withheld from these
// sessions alone, on the way into the mailbox. For those that only some CometD servers fail on, see jetty.go.

// The log lines for [DropUnreadable].
const (
	unreadableFayeName   = "dropped a message for a Faye client, which throws on a channel with a blank or one of #*+.{}"
	unreadableCometDName = "dropped a message for a CometD server, which cannot take a channel with a blank segment or a final blank"
	unreadableNumber     = "dropped a message for a CometD server, whose JSON parser overflows on one of its numbers"
	unreadableArrays     = "dropped a message for a CometD server, whose JSON parser fails on an array in an array; let it link over WebSocket"
	unreadableClass      = `dropped a message for a CometD server, whose JSON parser fails on its member "class" or "x-class"`
)

// canReadLocked reports whether the session's library can take o. A link that does not count is taken for CometD's.
func (s *session) canReadLocked(o *outgoing) bool {
	if s.peer {
		return s.countsLocked() || !o.badNameForCometD && !o.overflowsJetty()
	}
	return !s.faye || !o.badNameForFaye
}

// dropUnreadable counts a message that canReadLocked has refused.
func (s *Server) dropUnreadable(to *session, o *outgoing) {
	switch {
	case !to.peer:
		s.countUnreadable(to, o, unreadableFayeName)
	case o.badNameForCometD:
		s.countUnreadable(to, o, unreadableCometDName)
	default:
		s.countUnreadable(to, o, unreadableNumber)
	}
}

// countUnreadable may be called under locks, so the flusher writes the log line.
func (s *Server) countUnreadable(to *session, o *outgoing, line string) {
	s.dropped(DropUnreadable, 1)
	suppressed, ok := s.classWarnings.Allow(time.Now())
	if !ok {
		return
	}
	s.flusher.schedule(warning(func() {
		s.log.Warn(line, zap.String("channel", truncate(bayeux.RawJSON(o.json).Field("channel").Text())),
			zap.String("session", shortID(to.id)), zap.Int("suppressed", suppressed))
	}))
}
