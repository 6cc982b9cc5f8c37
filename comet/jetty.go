package comet

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
)

// Jetty's JSON parser, CometD's default, takes a member called "class" or "x-class" for the name of a Java class. If it
// fails on one, that server's link closes its connection, and the ack extension would resend the message for ever. Other
// parsers read such a message, and a server does not say which it has. So each is sent in a batch of its own, where it
// causes no others to be resent, until the link has shown that it cannot read them.

// maxMisses is how often in a row a link may leave such a message unacknowledged. Once may be a cut.
const maxMisses = 2

// fitForJettyLocked returns how many of the first n waiting messages go into a peer's next batch. If resent is set, the
// peer has not acknowledged the last one.
func (s *session) fitForJettyLocked(n int, resent bool) int {
	b := &s.mailbox
	if s.misses < maxMisses {
		first := slices.IndexFunc(b.Waiting()[:n], (*outgoing).namesClass)
		if s.misses++; first != 0 || !resent {
			s.misses = 0
		}
		if first < 0 {
			return n
		}
		if s.misses < maxMisses {
			return max(first, 1)
		}
	}
	b.Release(0)
	left := n
	b.Remove(func(o *outgoing) bool {
		if left--; left < 0 || !o.namesClass() {
			return false
		}
		n--
		s.srv.unreadable(s, o)
		return true
	})
	s.accountLocked()
	return n
}

// namesClass reports whether Jetty's parser may fail on the message: on a class that is neither a string nor null, or
// on one of Jetty's or CometD's own, which it would try to load and create. It passes over names that it cannot find.
func (o *outgoing) namesClass() bool {
	if !bytes.Contains(o.json, []byte(`class"`)) && !bytes.Contains(o.json, []byte(`\u00`)) {
		return false
	}
	for rest := string(o.json); ; {
		begin := strings.IndexByte(rest, '"')
		if begin < 0 {
			return false
		}
		name := gjson.Parse(rest[begin:])
		rest = strings.TrimLeft(rest[begin+len(name.Raw):], " \t\r\n")
		if !strings.HasPrefix(rest, ":") || name.Str != "class" && name.Str != "x-class" {
			continue
		}
		value := gjson.Parse(rest[1:])
		if value.Type != gjson.String && value.Type != gjson.Null ||
			strings.HasPrefix(value.Str, "org.eclipse.") || strings.HasPrefix(value.Str, "org.cometd.") {
			return true
		}
	}
}

// unreadable counts a message that a peer cannot read. It is called under locks, so the flusher writes the log line.
func (s *Server) unreadable(to *session, o *outgoing) {
	s.dropped(DropUnreadable, 1)
	if suppressed, ok := s.classWarnings.Allow(time.Now()); ok {
		s.flusher.schedule(warning(func() {
			s.log.Warn(`dropped a message for a CometD server, whose JSON parser fails on its member "class" or "x-class"`,
				zap.String("channel", truncate(bayeux.RawJSON(o.json).Field("channel").Text())),
				zap.String("session", shortID(to.id)), zap.Int("suppressed", suppressed))
		}))
	}
}
