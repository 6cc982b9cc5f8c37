package access

import (
	"context"
	"sync"

	"golang.org/x/time/rate"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/sessionnote"
)

// A change of keys or rules may end all sessions. They end at the comet's drain rate, so that their clients do not all return at once.

// ending has the sessions that wait to be ended for one reason.
type ending struct {
	reason sessionnote.EndReason
	// isDue is asked when a session's turn comes, because the keys, the rules or the session may have changed meanwhile.
	isDue   func(*comet.Session) bool
	waiting sync.Map // Its keys are sessions.
}

// endIfDue gives a waiting session its turn, and reports whether that has ended it.
func (e *ending) endIfDue(s *comet.Session) bool {
	_, wasWaiting := e.waiting.LoadAndDelete(s)
	if !wasWaiting || !isLive(s) || !e.isDue(s) {
		return false
	}
	sessionnote.End(s, e.reason)
	return true
}

// endNext ends one session, and reports whether there was one.
func (e *ending) endNext() bool {
	for s := range e.waiting.Range {
		if e.endIfDue(s.(*comet.Session)) {
			return true
		}
	}
	return false
}

func (p *Policy) endLater(e *ending, s *comet.Session) {
	e.waiting.Store(s, nil)
	select {
	case p.hasEndings <- struct{}{}:
	default:
	}
}

// endWaitingSessions runs until ctx ends. Sessions of removed keys come first, because they may be an intruder's.
func (p *Policy) endWaitingSessions(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.hasEndings:
		}
		perSecond := p.servers[0].DrainRate()
		pace := rate.NewLimiter(rate.Limit(perSecond), 1+perSecond/100) // The burst makes up for timers that fire late.
		for pace.Wait(ctx) == nil {
			if !p.keyEndings.endNext() && !p.ruleEndings.endNext() {
				break
			}
		}
	}
}

func isLive(s *comet.Session) bool {
	state := s.State()
	return state == comet.StateHandshaken || state == comet.StateConnected
}
