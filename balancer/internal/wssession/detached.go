package wssession

import (
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/panicguard"
	"github.com/halleycomet/halley/internal/net/wsframe"
)

// maxBatch is how many Bayeux messages of one WebSocket message are answered without a comet. It bounds the replies,
// which are longer than the shortest messages. Real messages are too long for so many to fit into maxMessage.
const maxBatch = 1024

// Ended is why a client without a comet cannot be served any more.
type Ended uint8

const (
	// NotEnded means that the client can still be served.
	NotEnded Ended = iota
	// ClientClosed means that the client has closed the WebSocket.
	ClientClosed
	// Unreadable means that the client sent invalid frames or messages.
	Unreadable
)

// Answers is the result of [Dialogue.AnswerWithoutComet].
type Answers struct {
	Progress
	Frames   []byte // for the client
	ForComet []byte // the frame of the message that needs a comet, if one does
	Ended    Ended
}

// AnswerWithoutComet processes bytes from a client that has no comet. For each frame of messages, answer returns the
// reply, or nil if the messages need a comet. In that case AnswerWithoutComet stops after that frame.
func (d *Dialogue) AnswerWithoutComet(p []byte, answer func([]bayeux.Message) []byte) (a Answers) {
	d.eachClientMessage(p, &a.Progress, func(m wsframe.Message) bool {
		before := len(a.Frames)
		switch m.Op {
		case wsframe.OpClose:
			a.Frames, a.Ended = append(a.Frames, wsframe.CloseFrame(closeReplyCode(m.Payload))...), ClientClosed
		case wsframe.OpPing:
			a.Frames = wsframe.AppendFrame(a.Frames, wsframe.Fin|wsframe.OpPong, m.Payload)
		case wsframe.OpPong:
		default:
			if messages, ok := parseMessages(m, &a.Progress); !ok {
				a.Ended = Unreadable
			} else if reply := answer(messages); reply != nil {
				a.Frames = wsframe.AppendFrame(a.Frames, wsframe.Fin|wsframe.OpText, reply)
			} else {
				a.ForComet = wsframe.Masked(m)
			}
		}
		a.Work += len(a.Frames) - before
		return a.Ended == NotEnded && a.ForComet == nil
	})
	if d.broken {
		a.Ended = Unreadable
	}
	return a
}

// parseMessages returns the Bayeux messages in m.
func parseMessages(m wsframe.Message, done *Progress) (messages []bayeux.Message, ok bool) {
	defer panicguard.Mark()
	ok = readText(m, done, func(text []byte) bool {
		var err error
		messages, err = bayeux.Parse(text)
		return err == nil && len(messages) <= maxBatch
	})
	return messages, ok
}

// closeReplyCode is the code that answers a close frame.
func closeReplyCode(payload []byte) wsframe.Code {
	if code := wsframe.CodeOf(payload); code != wsframe.NoStatus {
		return code
	}
	return wsframe.Normal
}

// Peek returns the Bayeux messages of the first WebSocket message in a client's bytes, or nil if it cannot be read by itself. The
// first message on a WebSocket usually can, because its compression refers to no earlier one.
func Peek(p []byte) (messages []bayeux.Message) {
	d, _ := New(wsframe.Negotiated{Deflate: true})
	var done Progress
	d.eachClientMessage(p, &done, func(m wsframe.Message) bool {
		if m.Op >= wsframe.OpClose {
			return true
		}
		if parsed, ok := parseMessages(m, &done); ok {
			messages = parsed
		}
		return false
	})
	return messages
}
