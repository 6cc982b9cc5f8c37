package comet

import (
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/internal/turn"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The last subscribe holds up the reply, and with it the refusal of the first.
func TestWaitingRefusalHoldsUpNoOtherSubscribe(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		judge := func(_ *Session, channel string, m *Message) Decision {
			switch {
			case channel == "/slow":
				time.Sleep(3 * time.Second)
			case m.Value(turn.Delayed) == nil:
				return Decision{Error: turn.ErrMissed}
			}
			return Decision{Allowed: channel == "/allowed"}
		}
		f := startPrepared(t, func(*Config) {}, func(s *Server) { s.SetPolicy(strict{subscribe: judge}) })
		s := turnlessSession{f, f.connected()}
		subscribe := func(channel string) string { return s.change(bayeux.MetaSubscribe, channel) }
		s.send(subscribe("/denied") + "," + subscribe("/allowed") + "," + subscribe("/slow"))
		if got := s.Session(s.id).Subscriptions(); !slices.Equal(got, []string{"/allowed"}) {
			t.Errorf("at the reply, the session has the subscriptions %v, want /allowed", got)
		}
	})
}
