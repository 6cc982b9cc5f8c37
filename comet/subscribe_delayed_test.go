package comet

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/internal/turn"
	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// turnlessTime is how long all subscribes of a turnlessSession miss their turn, each after a second.
const turnlessTime = 6 * time.Second

// turnlessSession is at a comet whose policy in the end allows a channel if it is shown the message that has named it.
type turnlessSession struct {
	*fixture
	id string
}

func withTurnlessSession(t *testing.T, test func(*testing.T, turnlessSession)) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		began := time.Now()
		judge := func(_ *Session, channel string, m *Message) Decision {
			if time.Since(began) < turnlessTime {
				time.Sleep(time.Second)
				return Decision{Error: turn.ErrMissed}
			}
			return Decision{Allowed: m.Subscription.Text() == channel}
		}
		f := startPrepared(t, func(c *Config) { c.MaxInterval = time.Minute }, func(s *Server) { s.SetPolicy(strict{subscribe: judge}) })
		test(t, turnlessSession{f, f.connected()})
	})
}

func (s turnlessSession) change(meta, channel string) string {
	return fmt.Sprintf(`{"channel":%q,"clientId":%q,"subscription":%q}`, meta, s.id, channel)
}

func (s turnlessSession) send(messages string) { s.request("POST", "/cometd", "["+messages+"]") }

func (s turnlessSession) endsUpWith(want int) {
	s.tb.Helper()
	time.Sleep(2 * turnlessTime)
	if got := s.Session(s.id).Subscriptions(); len(got) != want {
		s.tb.Errorf("the session has the subscriptions %v, want %d", got, want)
	}
}

func TestDelayedSubscribesAreJudgedByTheirOwnMessages(t *testing.T) {
	withTurnlessSession(t, func(_ *testing.T, s turnlessSession) {
		s.send(s.change(bayeux.MetaSubscribe, "/a") + "," + s.change(bayeux.MetaSubscribe, "/b"))
		s.endsUpWith(2)
	})
}

func TestOvertakenSubscribeIsNotDelayed(t *testing.T) {
	withTurnlessSession(t, func(_ *testing.T, s turnlessSession) {
		time.AfterFunc(time.Second/2, func() { s.send(s.change(bayeux.MetaUnsubscribe, "/a")) })
		s.send(s.change(bayeux.MetaSubscribe, "/a"))
		s.endsUpWith(0)
	})
}

func TestWithdrawnSubscribeCanBeDelayedAgain(t *testing.T) {
	withTurnlessSession(t, func(_ *testing.T, s turnlessSession) {
		s.send(s.change(bayeux.MetaSubscribe, "/other"))
		subscribe := s.change(bayeux.MetaSubscribe, "/a")
		s.send(subscribe + "," + s.change(bayeux.MetaUnsubscribe, "/a") + "," + subscribe)
		s.endsUpWith(2)
	})
}

// A move waits for background work, and would otherwise leave the subscribes behind.
func TestDelayedSubscribesCountAsBackgroundWork(t *testing.T) {
	withTurnlessSession(t, func(t *testing.T, s turnlessSession) {
		s.send(s.change(bayeux.MetaSubscribe, "/a"))
		during := s.session(s.id).hasBackgroundWork()
		s.endsUpWith(1)
		if after := s.session(s.id).hasBackgroundWork(); !during || after {
			t.Errorf("the session had background work during the delay: %t, and after it: %t; want true and false", during, after)
		}
	})
}

// refuseWhenDelayed has subscribes confirmed early, and then refuses them. It allows only /slow, which takes 3 s.
func refuseWhenDelayed(s *Server) {
	s.SetPolicy(strict{subscribe: func(_ *Session, channel string, m *Message) Decision {
		switch {
		case channel == "/slow":
			time.Sleep(3 * time.Second)
			return Decision{Allowed: true}
		case m.Value(turn.Delayed) == nil:
			return Decision{Error: turn.ErrMissed}
		}
		return Decision{}
	}})
}

// The request's second subscribe holds its reply up, while the first is already refused in the background.
func TestRefusalFollowsItsEarlyConfirmation(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := startPrepared(t, func(c *Config) { c.Timeout = time.Minute }, refuseWhenDelayed)
		s := turnlessSession{f, f.connected()}
		poll := f.poll(s.id, "browser")
		time.Sleep(time.Second)
		s.send(s.change(bayeux.MetaSubscribe, "/denied") + "," + s.change(bayeux.MetaSubscribe, "/slow"))
		confirmedAt := time.Now()
		mustHold(t, (<-poll).body, `"subscription":"/denied"`, `"successful":false`)
		if lead := time.Since(confirmedAt); lead < time.Second {
			t.Errorf("the refusal was read %v after the confirmation, want at least 1s", lead)
		}
	})
}

// A long message blocks the socket's writer, so the confirmation is still queued when its lead is over.
func TestRefusalFollowsItsConfirmationOnABlockedWebSocket(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := startPrepared(t, func(c *Config) { c.MaxInterval = time.Minute }, refuseWhenDelayed)
		c := f.ws().shake("/slow")
		noise := make([]byte, memnet.BufferSize+1000)
		rand.Read(noise) // Compression cannot make this fit into the connection's buffer.
		if err := f.channel("/slow").Publish(nil, noise); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Millisecond)
		c.say(`[{"channel":"/meta/subscribe","clientId":"%","subscription":"/denied"}]`)
		time.Sleep(2 * confirmationLead)
		c.hear() // This is the long message.
		mustHold(t, c.hear(), `"subscription":"/denied"`, `"successful":true`)
		mustHold(t, c.hear(), `"subscription":"/denied"`, `"successful":false`)
	})
}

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
