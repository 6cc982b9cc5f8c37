package seti

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/sleep"
)

// While a session moves, it is at two comets, and both get its user's messages. Each comet's mark says which of them takes which.

// JoinMoves has the Seti take part in moves of sessions. A *node.Node calls it, before the first request. takes reports whether
// a message from the comet with an Oort ID, which is empty for this one, is for a session here.
//
// announce returns true once all linked comets know the users that this one has now. betweenSends calls f while no message
// to a user and no request is being sent. Its result waits until the earlier ones have had their effect here.
func (s *Seti) JoinMoves(takes func(session *comet.Session, origin string) bool) (
	announce func(context.Context) bool, betweenSends func(f func()) (wait func()),
) {
	s.takes = takes
	return s.announceNow, s.betweenSends
}

// appendTakers appends the sessions of a user that are to get a message from a comet. The lock is held.
func (s *Seti) appendTakers(to []*comet.Session, user, origin string) []*comet.Session {
	for _, session := range s.sessions[user] {
		if s.takes == nil || s.takes(session, origin) {
			to = append(to, session)
		}
	}
	return to
}

// sendsInProgress holds the sends that have gone to the other comets, and have yet to take effect here. That happens without
// the Seti's lock, since it may run extensions that send.
type sendsInProgress struct {
	mu  sync.Mutex // a leaf
	all map[chan struct{}]struct{}
}

// begin is called with the Seti's lock held. The result ends the send.
func (p *sendsInProgress) begin() (end func()) {
	done := make(chan struct{})
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.all == nil {
		p.all = map[chan struct{}]struct{}{}
	}
	p.all[done] = struct{}{}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.all, done)
		close(done)
	}
}

func (s *Seti) betweenSends(f func()) (wait func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	s.sends.mu.Lock()
	defer s.sends.mu.Unlock()
	earlier := slices.Collect(maps.Keys(s.sends.all))
	return func() {
		for _, done := range earlier {
			<-done
		}
	}
}

const (
	// announceTimeout is how long a move waits for a comet that is late with its checkpoints. A subscribe would not wait for it.
	announceTimeout = 2 * time.Second
	// announcePause is the pause between two looks at such a comet.
	announcePause = 50 * time.Millisecond
)

// announceNow waits until the other comets have reached a new checkpoint, and reports whether all that have a link did.
func (s *Seti) announceNow(ctx context.Context) bool {
	s.mu.Lock()
	checkpoint := s.nextCheckpoint()
	s.mu.Unlock()
	wakeUp(s.wakeAnnouncer)
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	for !s.cloud.AwaitCheckpoint(ctx, checkpoint) {
		if !sleep.For(ctx, announcePause) {
			return false
		}
	}
	return true
}
