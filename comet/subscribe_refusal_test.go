package comet

import (
	"slices"
	"strings"
	"sync/atomic"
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

func TestRefusalIsDroppedIfALaterSubscribeHasSucceeded(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		decisions := []Decision{{Error: turn.ErrMissed}, {}, {Allowed: true}}
		var asked atomic.Int32
		judge := func(*Session, string, *Message) Decision { return decisions[asked.Add(1)-1] }
		f := startPrepared(t, func(c *Config) { c.Timeout = 5 * time.Second }, func(s *Server) { s.SetPolicy(strict{subscribe: judge}) })
		s := turnlessSession{f, f.connected()}
		s.send(s.change(bayeux.MetaSubscribe, "/room"))
		time.Sleep(confirmationLead / 2)
		s.send(s.change(bayeux.MetaSubscribe, "/room"))
		if got := (<-f.poll(s.id, "browser")).body; strings.Contains(got, `"successful":false`) {
			t.Errorf("the poll got %s, want no refusal", got)
		}
	})
}
