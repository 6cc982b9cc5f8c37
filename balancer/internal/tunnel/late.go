package tunnel

import (
	"github.com/halleycomet/halley/internal/net/panicguard"
	"github.com/halleycomet/halley/internal/net/wsframe"
)

// maxLateBytes is the limit in bytes for one refused message, compressed or not, and for all answers
// together. Messages beyond either limit get no answer.
const maxLateBytes = 64 << 10

// maxInflated is how much of all late messages is inflated, in bytes. Later messages get no answer.
const maxInflated = 4 * maxLateBytes

// lateMessages handles the messages that a client sends after the comet was sent a close frame and before
// the client is sent one. They reach no comet. The tunnel's owner refuses each message, and the client
// gets the answers before its close frame.
type lateMessages struct {
	owner      Owner
	in         wsframe.Decoder
	discarding bool   // nothing more can be read, or answered
	awaited    bool   // the client's close frame is waiting only for what it is still sending
	answers    []byte // frames
	inflated   int    // bytes
}

func newLateMessages(owner Owner) lateMessages {
	return lateMessages{owner: owner, in: wsframe.Decoder{Limit: maxLateBytes, Deflate: true}}
}

// feed decodes bytes from the client and refuses each text message. It modifies p.
func (l *lateMessages) feed(p []byte) {
	defer panicguard.Mark()
	for len(p) > 0 && !l.discarding {
		var m wsframe.Message
		var err error
		if m, p, err = l.in.Next(p); err != nil || m.Op == wsframe.OpClose {
			l.discardRest()
			return
		}
		if m.Op != wsframe.OpText {
			continue
		}
		if !m.Deflated {
			l.refuseMessage(m.Payload)
			continue
		}
		// If the client keeps its compression context, this message may refer to earlier ones. Inflating then
		// fails, but never yields the wrong text.
		size := maxLateBytes // an error can come after that much
		_ = wsframe.Inflate(m.Payload, maxLateBytes, func(text []byte) { size = len(text); l.refuseMessage(text) })
		l.inflated += size
		if l.inflated >= maxInflated {
			l.discardRest()
		}
	}
}

func (l *lateMessages) refuseMessage(message []byte) {
	if len(message) > maxLateBytes {
		return
	}
	answer := l.owner.Refuse(message)
	switch {
	case len(answer) == 0:
	case len(l.answers)+len(answer) > maxLateBytes:
		l.discardRest()
	default:
		l.answers = wsframe.AppendFrame(l.answers, wsframe.Fin|wsframe.OpText, answer)
	}
}

// discardRest discards any partial message and all further input.
func (l *lateMessages) discardRest() { l.discarding, l.in = true, wsframe.Decoder{} }

// betweenMessages reports whether the input is at a message boundary.
func (l *lateMessages) betweenMessages() bool { return l.in.AtMessageBoundary() }

// finalFrames returns the final frames for the client: the answers to its late messages, if the comet's stream
// is at a message boundary, and a close frame, if the stream is at a frame boundary.
func (t *Tunnel) finalFrames(said *wsframe.Follower, last *lateMessages) (frames []byte) {
	if !said.AtFrameBoundary() {
		return nil
	}
	if last != nil && said.AtMessageBoundary() {
		frames = last.answers
	}
	return append(frames, wsframe.CloseFrame(t.closeReason().closeCode())...)
}
