package comet

import "github.com/halleycomet/halley/internal/sessionnote"

// A page can recover from a new session, but not from a gap of which it knows nothing. So a client's session ends when a
// message is lost between the comet and that client. The sessions of links have rules of their own.

// endForTooLarge ends the session, if it is to end because a message is too large for its client. It may be called under locks.
func (s *session) endForTooLarge(l *largeMessage) {
	if !s.isRemoteClient() || s.srv.cfg.FullQueue == FullQueueDrop {
		return
	}
	s.srv.callbacks.Go(func() {
		if !s.wouldGetAgain(l) {
			s.end(sessionnote.TooLarge)
		}
	})
}

// wouldGetAgain reports whether the client's next session would resume before a message, and so fail on it for ever.
func (s *session) wouldGetAgain(l *largeMessage) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.follower != nil && s.srv.durable.isDurable(l.channel)
}
