package wssession

import (
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/wsframe"
)

// This file makes the replies that a comet owed its client when their connection ended.

// Pong returns the frame that answers the client's last ping, or nil if the comet has done that. Earlier pings need no
// answer of their own (RFC 6455, 5.5.3).
func (d *Dialogue) Pong() (frame []byte) {
	if d.ping != nil {
		frame, d.ping = wsframe.AppendFrame(nil, wsframe.Fin|wsframe.OpPong, []byte(*d.ping)), nil
	}
	return frame
}

// NoteAllServed records the comet's word that only a /meta/connect is left to reply to. It then does not matter whether
// the other messages were too many to track, or their replies too long to read.
func (d *Dialogue) NoteAllServed() {
	if d.mayHideConnect {
		return
	}
	d.pending.removeFunc(func(*request) bool { return true })
	d.untrackedUntil = 0
}

// CanReplyToPending reports whether the messages that the comet left unanswered can be replied to. They cannot if the
// client is leaving, may be waiting for a reply that cannot be given, or may have had one of the replies already.
func (d *Dialogue) CanReplyToPending(now time.Time) bool {
	d.pending.expireMissed(now)
	awaitsUntracked := now.UnixNano() < d.untrackedUntil
	return !d.broken && !d.clientLeft && !awaitsUntracked && !d.pending.anyMissed()
}

// ReplyToPending returns a frame with replies to all messages that the comet left unanswered, or nil if there are
// none. ok is the result of [Dialogue.CanReplyToPending].
//
// The reply to a subscribe of Faye's client is a successful one: it would forget a channel that was refused, and subscribes
// anew in its next session.
func (d *Dialogue) ReplyToPending(now time.Time, reply func(*bayeux.Message) bayeux.Reply) (frame []byte, ok bool) {
	if !d.CanReplyToPending(now) {
		return nil, false
	}
	var text []byte
	d.pending.removeFunc(func(r *request) bool {
		m := r.message()
		answer := reply(m)
		if r.faye {
			answer = bayeux.ReplyTo(m)
			answer.Successful = true
		}
		text = answer.AppendJSON(append(text, ','))
		return true
	})
	if d.connectID != "" {
		answer := reply(&bayeux.Message{Channel: bayeux.MetaConnect, ID: d.connectID, HasID: true})
		text, d.connectID = answer.AppendJSON(append(text, ',')), ""
	}
	return frameOfReplies(text), true
}

// ReplyToPublishes is like [Dialogue.ReplyToPending], but leaves out the messages on meta channels, whose failure could
// end the session. The caller has checked [Dialogue.CanReplyToPending].
func (d *Dialogue) ReplyToPublishes(reply func(*bayeux.Message) bayeux.Reply) (frame []byte) {
	var text []byte
	d.pending.removeFunc(func(r *request) bool {
		m := r.message()
		if bayeux.KindOf(m.Channel) == bayeux.Meta {
			return false
		}
		answer := reply(m)
		text = answer.AppendJSON(append(text, ','))
		return true
	})
	return frameOfReplies(text)
}

// frameOfReplies returns the frame for replies that each follow a comma, or nil if there are none. It modifies text.
func frameOfReplies(text []byte) []byte {
	if text == nil {
		return nil
	}
	text[0] = '['
	return wsframe.TextFrame(false, append(text, ']'))
}
