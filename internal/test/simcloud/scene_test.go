package simcloud_test

import (
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// scene is three comets behind a balancer. One of them is the victim. Each has a subscriber of either transport, and a
// client of another comet publishes numbers all the time.
type scene struct {
	*simcloud.Cloud
	balancer         *simcloud.Balancer
	victim, source   *simcloud.Comet
	all              []*simcloud.Client // the subscribers
	affected, spared []*simcloud.Client // those that began on the victim, and the others
	numbers          *simcloud.Stream
}

// play runs test on a scene. Whatever it does, the cloud must work again in the end.
func play(t *testing.T, test func(*scene)) {
	t.Helper()
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		comets := c.AddComets(3)
		s := &scene{Cloud: c, balancer: c.AddBalancer(), victim: comets[0], source: comets[1]}
		s.all = subscribers(c)
		s.affected = s.victim.Clients()
		s.spared = append(comets[1].Clients(), comets[2].Clients()...)
		publisher := s.source.AddClient(client.WebSocket, nil)
		c.Settle()
		s.numbers = publisher.Stream("/numbers", 500*time.Millisecond)
		time.Sleep(c.Between(time.Second, 2*time.Second)) // the fault comes at any moment between two checks

		test(s)

		c.Settle()
		c.CheckDelivery("/chat")
	})
}

// subscribers returns one client of each transport for each comet. The balancer chooses where a client goes, so
// clients are added until every place is filled, and the others are stopped.
func subscribers(c *simcloud.Cloud) (all []*simcloud.Client) {
	for len(all) < 2*len(c.Comets) {
		for _, k := range c.AddClients(2, "/numbers", "/chat") {
			if slices.ContainsFunc(all, func(o *simcloud.Client) bool { return o.Comet() == k.Comet() && o.Transport == k.Transport }) {
				k.Stop()
			} else {
				all = append(all, k)
			}
		}
	}
	return all
}

// takes checks how long it takes until ok is true.
func (s *scene) takes(least, most time.Duration, what string, ok func() bool) {
	s.Helper()
	if took := s.Until(what, ok); took < least || took > most {
		s.Errorf("%s after %v, want %v to %v", what, took, least, most)
	}
}

func (s *scene) victimIsDown() bool { return !s.balancer.Lives(s.victim) }

// movedAway reports whether the affected clients are all ready on other comets.
func (s *scene) movedAway() bool {
	return !slices.ContainsFunc(s.affected, func(k *simcloud.Client) bool { return !k.Ready() || k.Comet() == s.victim })
}

// had checks how many sessions each of the clients has had.
func (s *scene) had(sessions uint64, clients []*simcloud.Client) {
	s.Helper()
	for _, k := range clients {
		if got := k.Stats().Handshakes; got != sessions {
			s.Errorf("%s (%s) has had %d sessions, want %d: %v", k.Name(), k.Transport, got, sessions, k.Errors())
		}
	}
}

// missed ends the numbers, and checks that each of the clients has got them in order, once, and all but so many.
func (s *scene) missed(most int, clients []*simcloud.Client) {
	s.Helper()
	s.numbers.Stop()
	for _, k := range clients {
		if missed := s.numbers.Missed(k); len(missed) > most {
			s.Errorf("%s (%s) has missed %v", k.Name(), k.Transport, missed)
		}
		for _, got := range s.numbers.Received(k) {
			if !slices.IsSorted(got) || len(slices.Compact(slices.Clone(got))) != len(got) {
				s.Errorf("%s (%s) got %v in one session", k.Name(), k.Transport, got)
			}
		}
	}
}

// noticedNothing checks that the clients have kept their sessions and connections, and have got every number.
func (s *scene) noticedNothing(clients []*simcloud.Client) {
	s.Helper()
	s.missed(0, clients)
	s.had(1, clients)
	for _, k := range clients {
		if breaks, err := k.Stats().Breaks, k.Errors(); breaks > 0 || err != nil {
			s.Errorf("%s (%s) has lost %d connections: %v", k.Name(), k.Transport, breaks, err)
		}
	}
}

// links is the traffic of the links between the victim and the source of the numbers.
func (s *scene) links() memnet.Scope { return s.victim.With(s.source.Host).Port(simcloud.BayeuxPort) }

func TestMain(m *testing.M) { testenv.Main(m) }
