package balancer

import (
	"hash/maphash"
	"sync/atomic"

	"github.com/halleycomet/halley/balancer/internal/scanner"
	"github.com/halleycomet/halley/bayeux"
)

// ended holds the clientId hashes of sessions that the balancer has ended, until their next poll is told
// so. A session is ended when one of its subscribes is refused: clients do not retry a subscribe within a
// session, and would miss all its messages. After a new handshake the application subscribes again.
//
// This is rare, so the table is small. A session whose entry is overwritten continues without its
// subscription.
type ended struct {
	places [256]atomic.Uint64
	some   atomic.Int64 // number of occupied places
}

var endedSeed = maphash.MakeSeed()

func (e *ended) place(clientID string) (*atomic.Uint64, uint64) {
	h := maphash.String(endedSeed, clientID) | 1 // 0 is a free place
	return &e.places[h>>32%uint64(len(e.places))], h
}

func (e *ended) add(clientID string) {
	if place, h := e.place(clientID); place.Swap(h) == 0 {
		e.some.Add(1)
	}
}

// has reports whether the session was ended.
func (e *ended) has(clientID string) bool {
	if e.some.Load() == 0 {
		return false
	}
	place, h := e.place(clientID)
	return place.Load() == h
}

// take is like has, but also removes the session.
func (e *ended) take(clientID string) bool {
	if !e.has(clientID) {
		return false
	}
	place, h := e.place(clientID)
	if !place.CompareAndSwap(h, 0) {
		return false
	}
	e.some.Add(-1)
	return true
}

// endUnsubscribedSession turns a refused subscribe into the end of its session. The client is told in the reply to the
// connect in the same batch, or else to the next one. Other messages keep their original refusal.
func (b *Balancer) endUnsubscribedSession(rq *request, o *outcome) *outcome {
	if !rq.subscribes() || rq.Handshake || rq.ClientID == "" || o.lost || o.hangUp {
		return o
	}
	return &outcome{why: o.why, lost: true, reply: b.endSession(rq.ClientID, rq.messages, o.reply)}
}

// refuseOnSocket returns the replies to messages that no comet gets, although their session may be alive. As over
// HTTP, a subscribe among them ends that session.
func (b *Balancer) refuseOnSocket(messages []bayeux.Message, reply replier) []byte {
	if f := scanner.FactsOf(messages); has(messages, bayeux.MetaSubscribe) && !f.Handshake && f.ClientID != "" {
		reply = b.endSession(f.ClientID, messages, reply)
	}
	return repliesTo(messages, reply)
}

// endSession returns the replier for a batch with a refused subscribe. If the batch has no connect, the next one is told.
func (b *Balancer) endSession(clientID string, messages []bayeux.Message, others replier) replier {
	if !has(messages, bayeux.MetaConnect) {
		b.ended.add(clientID)
	}
	return func(m *bayeux.Message) bayeux.Reply {
		if m.Channel == bayeux.MetaSubscribe || m.Channel == bayeux.MetaConnect {
			return sessionLost(m)
		}
		return others(m)
	}
}
