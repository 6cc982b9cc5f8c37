package comet

import "slices"

// An extension of a session is code, and cannot travel in a move. So it is either added again at the new comet, or it
// prevents the move.
//
// The security policy and the session listeners see a session again when it arrives, so the extensions that they add at a
// handshake are repeatable. They may decide otherwise at the new comet, which lacks the handshake's ext and headers. The
// offer therefore says how many extensions the session has, and the new comet refuses a session that ends up with fewer.

// runRepeatableSetup calls setUp, whose counterpart runs at each comet that the session moves to, and notes the extensions
// that it adds.
func (s *session) runRepeatableSetup(setUp func()) {
	before := s.extensions().all()
	setUp()
	for _, e := range s.extensions().all() {
		if !slices.Contains(before, e) {
			x := s.ensureExtras()
			x.mu.Lock()
			x.repeatable = append(x.repeatable, e)
			x.mu.Unlock()
		}
	}
}

// hasImmovableExtension reports whether an extension of the session prevents a move. An Outgoing function always does,
// because its messages are queued after the fan-out, and so could cross the marks.
func (s *session) hasImmovableExtension() bool {
	x := s.extras.Load()
	if x == nil {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.ContainsFunc(x.extensions.all(), func(e *callbackEntry[Extension]) bool {
		return e.call.Outgoing != nil || !slices.Contains(x.repeatable, e)
	})
}

func (s *session) numExtensions() int { return len(s.extensions().all()) }
