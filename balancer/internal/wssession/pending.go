package wssession

import (
	"bytes"
	"sync"
	"time"

	"github.com/halleycomet/halley/balancer/internal/scanner"
	"github.com/halleycomet/halley/bayeux"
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
