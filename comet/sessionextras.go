package comet

import (
	"slices"
	"sync"
)

// extras holds state that few sessions need.
type extras struct {
	extensions callbackList[Extension]

	mu sync.Mutex
	// guarded by mu
	attributes map[string]any
	removed    []func(*Session, Cause)
	refusals   []RefusedOperation
	cause      Cause // when it has ended

	// each with a lock of its own
	calls   calls
	appends appendQueue
}

// extra makes the extras when they are first needed.
func (s *session) extra() *extras {
	if x := s.extras.Load(); x != nil {
		return x
	}
	s.extras.CompareAndSwap(nil, new(extras))
	return s.extras.Load()
}

// rewrites reports whether the session has an Outgoing extension.
func (s *session) rewrites() bool {
	return slices.ContainsFunc(s.extensions().all(), func(e *entry[Extension]) bool { return e.call.Outgoing != nil })
}

// extensions returns the session's extensions. A nil session has none.
func (s *session) extensions() *callbackList[Extension] {
	if s == nil {
		return nil
	}
	if x := s.extras.Load(); x != nil {
		return &x.extensions
	}
	return nil
}
