package wssession

import (
	"bytes"
	"sync"
	"time"

	"github.com/halleycomet/halley/balancer/internal/scanner"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/wsframe"
)

const (
	// maxPending is how many messages may wait for their reply, and maxID how long their ids may be.
	maxPending, maxID = 16, 32
	// maxText bounds what else is kept of a message for its reply: its channel and subscription.
	maxText = 256
)

// pending lists the client's messages that await a reply, oldest first. Entries come from a pool, so an idle WebSocket
// holds none and a busy one allocates nothing.
type pending struct{ first *request }

// request is a message that awaits its reply.
type request struct {
	next                      *request
	id, channel, subscription []byte
	sent                      time.Time
	faye                      bool // a subscribe in the style of Faye's client
	missed                    bool // its reply may have passed in a message that was too long to read
}

var requests = sync.Pool{New: func() any { return new(request) }}

func (p *pending) isEmpty() bool { return p.first == nil }

// add appends a message, unless that would exceed a limit.
func (p *pending) add(o *scanner.Outline, now time.Time) (ok bool) {
	p.expireMissed(now)
	n, end := 0, &p.first
	for ; *end != nil; end = &(*end).next {
		n++
	}
	if n == maxPending || len(o.ID) > maxID || len(o.Channel)+len(o.Subscription) > maxText {
		return false
	}
	r := requests.Get().(*request)
	r.id = append(r.id[:0], o.ID...)
	r.channel = append(r.channel[:0], o.Channel...)
	r.subscription = append(r.subscription[:0], o.Subscription...)
	r.sent, r.faye, r.missed = now, o.LooksLikeFaye && string(o.Channel) == bayeux.MetaSubscribe, false
	*end = r
	return true
}

// removeID removes the message with this id.
func (p *pending) removeID(id []byte) {
	p.removeFunc(func(r *request) bool { return bytes.Equal(r.id, id) })
}

// markMissed notes that any of the replies may have passed unseen.
func (p *pending) markMissed() {
	for r := p.first; r != nil; r = r.next {
		r.missed = true
	}
}

// anyMissed reports whether one of the replies may have passed unseen.
func (p *pending) anyMissed() bool {
	for r := p.first; r != nil; r = r.next {
		if r.missed {
			return true
		}
	}
	return false
}

// expireMissed removes messages whose reply may have passed unseen, once the client no longer waits for it.
func (p *pending) expireMissed(now time.Time) {
	p.removeFunc(func(r *request) bool { return r.missed && now.Sub(r.sent) >= replyTimeout })
}

// removeFunc removes the messages for which f returns true.
func (p *pending) removeFunc(f func(*request) bool) {
	for at := &p.first; *at != nil; {
		if r := *at; f(r) {
			*at, r.next = r.next, nil
			requests.Put(r)
		} else {
			at = &r.next
		}
	}
}

// message returns as much of the message as a reply needs.
func (r *request) message() *bayeux.Message {
	return &bayeux.Message{Channel: string(r.channel), ID: string(r.id), HasID: true, Subscription: bayeux.RawJSON(r.subscription)}
}

// The code below makes the replies that a comet owed its client when their connection ended.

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
