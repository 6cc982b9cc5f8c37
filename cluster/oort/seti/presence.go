package seti

import (
	"context"
	"maps"
	"slices"

	"go.uber.org/zap"
)

// Presence says that a user has got a first session on a comet, or has lost the last one there.
type Presence struct {
	User string
	// Comet is the comet's Oort URL, and Local whether it is this one.
	Comet   string
	Local   bool
	Present bool
}

type userAtComet struct{ user, comet string }

// changes holds who has come (true) or gone. A change cancels its opposite, so there are never more of them than users
// before and after, however long they wait.
type changes[K comparable] map[K]bool

func (c *changes[K]) record(key K, present bool) {
	switch _, opposite := (*c)[key]; {
	case opposite:
		delete(*c, key)
	case *c == nil:
		*c = changes[K]{key: present}
	default:
		(*c)[key] = present
	}
}

// split returns who has come and who has gone.
func (c changes[K]) split() (come, gone []K) {
	for key, present := range c {
		if present {
			come = append(come, key)
		} else {
			gone = append(gone, key)
		}
	}
	return come, gone
}

// OnPresence has f called when a user comes to a comet or goes, here or elsewhere. Calls are made one at a time by a
// goroutine of Run, and may use the Seti. A user who comes and goes again before f could be called is left out, and so
// is the reverse. Calling remove removes the listener; it may still get the changes that are being told.
func (s *Seti) OnPresence(f func(Presence)) (remove func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listeners = append(s.listeners, &f)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.listeners = slices.DeleteFunc(s.listeners, func(other *func(Presence)) bool { return other == &f })
		if len(s.listeners) == 0 {
			s.pendingEvents = nil
		}
	}
}

// queuePresenceEvent notes a change for the listeners. The lock is held.
func (s *Seti) queuePresenceEvent(user, comet string, present bool) {
	if len(s.listeners) > 0 {
		s.pendingEvents.record(userAtComet{user, comet}, present)
		wakeUp(s.wakeNotifier)
	}
}

func (s *Seti) runNotifier(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.wakeNotifier:
		}
		s.mu.Lock()
		untold, listeners := s.pendingEvents, slices.Clone(s.listeners)
		s.pendingEvents = nil
		s.mu.Unlock()
		come, gone := untold.split()
		for i, at := range append(come, gone...) { // arrivals first, so that a user who has moved never seems offline
			for _, f := range listeners {
				s.callSafely(*f, Presence{User: at.user, Comet: at.comet, Local: at.comet == s.url, Present: i < len(come)})
			}
		}
	}
}

func (s *Seti) callSafely(f func(Presence), p Presence) {
	defer func() {
		if r := recover(); r != nil {
			s.drops.panics.Log(s.log, zap.ErrorLevel, "a presence listener has panicked", zap.Any("panic", r), zap.Stack("stack"))
		}
	}()
	f(p)
}

// Comets returns the sorted Oort URLs of the comets on which the user has sessions. Without any, the user is offline.
func (s *Seti) Comets(user string) (urls []string) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.sessions[user] != nil {
		urls = append(urls, s.url)
	}
	for _, p := range s.peers {
		if p.hasUser(user) {
			urls = append(urls, p.url)
		}
	}
	slices.Sort(urls)
	return urls
}

// Users returns the sorted names of all users in the cloud.
func (s *Seti) Users() []string {
	s.mu.RLock()
	all := slices.Collect(maps.Keys(s.sessions))
	for _, p := range s.peers {
		all = slices.AppendSeq(all, maps.Keys(p.users))
	}
	s.mu.RUnlock()
	slices.Sort(all)
	return slices.Compact(all)
}
