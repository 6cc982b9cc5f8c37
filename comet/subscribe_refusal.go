package comet

import (
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

// If a subscribe is refused after its early confirmation (subscribe_delayed.go), a second reply corrects the first. The client
// must get the two in that order. The session stays, because a new one would end the same way.

const (
	// confirmationLead is by how much a confirmation precedes its refusal. Over HTTP, the two may take different connections.
	confirmationLead = time.Second
	// refusalRecheckInterval is how often a session with nothing left to judge looks for refusals that have become due.
	refusalRecheckInterval = confirmationLead / 10
)

// earlyReply is the reply to a request that has early confirmations.
type earlyReply struct {
	sock    *socket                   // This is nil over HTTP.
	readyAt atomic.Pointer[time.Time] // This is nil while the request is being handled.
}

// lateRefusal is a second reply that has yet to be sent.
type lateRefusal struct {
	subscription string
	notice       *outgoing
	confirmation *earlyReply
}

// noteRepliesReady is called when a request's messages have been handled, also after a panic.
func (x *exchange) noteRepliesReady() {
	if x.earlyReply != nil {
		x.earlyReply.readyAt.Store(new(time.Now()))
	}
}

// mayBeOvertaken reports whether a refusal could arrive before the reply. A refusal goes through the session's queue, which a
// socket writes before its replies.
func (r *earlyReply) mayBeOvertaken() bool {
	readyAt := r.readyAt.Load()
	if readyAt == nil || time.Since(*readyAt) < confirmationLead {
		return true
	}
	return r.sock != nil && r.sock.HasQueuedFrames()
}

// refuseDelayed ends the hold of a subscribe, and returns its refusal.
func (s *session) refuseDelayed(one delayedSubscribe, bad bayeux.Error) lateRefusal {
	s.srv.channels.endHold(s, one.name)
	s.srv.channels.announceInterest(s.srv.cloud)
	s.srv.stats.countError(bad)
	s.recordRefusal(bayeux.OperationSubscribe, one.name, bad)
	reply := bayeux.ReplyTo(one.message.Message).Fail(bad)
	reply.Subscription = bayeux.String(one.name)
	notice := newOutgoing(bayeux.MetaSubscribe, reply.AppendJSON(nil), 0)
	return lateRefusal{subscription: one.name, notice: notice, confirmation: one.reply}
}

// sendDueRefusals sends refusals in their order, and returns those that must still wait.
func (s *session) sendDueRefusals(refusals []lateRefusal) []lateRefusal {
	for i, r := range refusals {
		if r.confirmation.mayBeOvertaken() {
			return refusals[i:]
		}
		if s.asPublic().Subscribed(r.subscription) {
			continue // Another subscribe has succeeded, so the confirmation is true after all.
		}
		if why, ok := s.enqueue(r.notice); !ok {
			s.srv.handleOverflow(s, why, r.notice)
		}
	}
	return nil
}
