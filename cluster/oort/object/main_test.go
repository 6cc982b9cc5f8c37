package object

import (
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.Main(m) }

// Check returns the contradictions in the object's state.
func (s *shared) Check() error { return s.consistencyCheck() }

// Unheard calls f, and loses all that it broadcasts.
func (s *shared) Unheard(f func()) {
	s.mu.Lock()
	channel := s.channel
	s.channel += "/unheard"
	s.mu.Unlock()
	f()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.channel = channel
}
