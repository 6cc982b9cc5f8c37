package comet

import (
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/movewire"
)

var passingExtension = Extension{Incoming: func(*Message) bool { return true }}

// extendingPolicy adds an extension at a handshake, and on arrival if it repeats that.
type extendingPolicy struct {
	strict
	repeats bool
}

func (extendingPolicy) CanHandshake(s *Session, _ *Message) Decision {
	s.AddExtension(passingExtension)
	return Allow()
}

func (extendingPolicy) SaveLogin(*Session) (string, bool) { return "", true }

func (p extendingPolicy) RestoreLogin(s *Session, _ string) bool {
	if p.repeats {
		s.AddExtension(passingExtension)
	}
	return true
}

func TestExtensionIsAddedAgainOrPreventsTheMove(t *testing.T) {
	t.Parallel()
	byListener := func(e Extension) func(*Server) {
		return func(srv *Server) {
			srv.AddSessionListener(SessionListener{Added: func(s *Session, _ *Message) { s.AddExtension(e) }})
		}
	}
	byServerExtension := func(srv *Server) {
		srv.AddExtension(Extension{Incoming: func(m *Message) bool {
			m.From.AddExtension(passingExtension)
			return true
		}})
	}
	for name, c := range map[string]struct {
		setUp               func(*Server)
		isReleased, arrives bool
	}{
		"listener":                {byListener(passingExtension), true, true},
		"policy":                  {func(s *Server) { s.SetPolicy(extendingPolicy{repeats: true}) }, true, true},
		"only in CanHandshake":    {func(s *Server) { s.SetPolicy(extendingPolicy{}) }, true, false},
		"outgoing":                {byListener(Extension{Outgoing: func(*Session, *Message) bool { return true }}), false, false},
		"extension of the server": {byServerExtension, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				newComet := func() *Server {
					srv := newServer(t, nil)
					c.setUp(srv)
					return srv
				}
				s := shake(t, newComet())
				for range 2 { // A session that has arrived must be able to move on.
					if why, _ := s.obstacleToMove(); (why != movewire.Unsupported) != c.isReleased {
						t.Fatalf("got the obstacle %q, want a release: %v", why, c.isReleased)
					}
					arrived, why := carryOver(t, s, newComet())
					if (why == "") != c.arrives {
						t.Fatalf("got the failure %q, want an arrival: %v", why, c.arrives)
					}
					if !c.arrives {
						return
					}
					s = arrived
				}
			})
		})
	}
}

func TestLateExtensionPreventsMovesUntilItIsRemoved(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := shake(t, newServer(t, nil))
		remove := s.asPublic().AddExtension(passingExtension)
		if why, _ := s.obstacleToMove(); why != movewire.Unsupported {
			t.Errorf("got the obstacle %q, want %q", why, movewire.Unsupported)
		}
		remove()
		if _, why := carryOver(t, s, newServer(t, nil)); why != "" {
			t.Errorf("without the extension, the move has failed: %s", why)
		}
	})
}
