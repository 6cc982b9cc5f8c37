package simcloud_test

import (
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// trio is three balancers with four clients each, all on the first of two comets.
type trio struct {
	*simcloud.Cloud
	one, two, three *simcloud.Balancer
	server          *simcloud.Comet
}

func playTrio(t *testing.T, option func(*balancer.Config), test func(trio)) {
	t.Helper()
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		c.AddComets(1)
		for range 3 {
			addFourClients(c.AddBalancer(func(cfg *simcloud.BalancerConfig) {
				cfg.Balancer.Routing.SlowStart, cfg.Balancer.DrainRate = 0, 1
				if option != nil {
					option(&cfg.Balancer)
				}
			}))
		}
		c.Settle()
		c.AddComets(1)
		s := trio{c, c.Balancers[0], c.Balancers[1], c.Balancers[2], c.Comets[0]}
		s.awaitAgreement()
		test(s)
	})
}

func addFourClients(b *simcloud.Balancer) (added []*simcloud.Client) {
	for i := range 4 {
		added = append(added, b.AddClient([]client.Transport{client.WebSocket, client.LongPolling}[i%2], nil))
	}
	return added
}

func (s trio) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func countPeers(b *simcloud.Balancer, state balancer.PeerState) int {
	return len(slices.DeleteFunc(b.Peers(), func(p balancer.PeerStatus) bool { return p.State != state }))
}

func (s trio) awaitAgreement() {
	s.Helper()
	s.Until("the balancers agree", func() bool {
		return !slices.ContainsFunc(s.Balancers, func(b *simcloud.Balancer) bool { return countPeers(b, balancer.PeerCurrent) != 2 })
	})
}

func (s trio) wantDrained(want bool) {
	s.Helper()
	s.awaitAgreement()
	s.Settle()
	for _, b := range s.Balancers {
		if got := b.StatusOf(s.server); slices.Contains(got.Drains, "drained_by_admin") != want {
			s.Errorf("at %s: %+v, want drained: %v", b.Name(), got, want)
		}
	}
}

func (s trio) cutOffThird() {
	s.three.Port(simcloud.GossipPort).Swallow()
	s.Until("the third is lost", func() bool {
		return countPeers(s.one, balancer.PeerLost) == 1 && countPeers(s.three, balancer.PeerLost) == 2
	})
}

func TestDrainOutlastsTheRestartOfEachBalancer(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	for name, keep := range map[string]bool{"move": false, "keep": true} {
		t.Run(name, func(t *testing.T) {
			playTrio(t, nil, func(s trio) {
				drain, stay := s.one.Drain, 0
				if keep {
					drain, stay = s.one.DrainKeepingClients, 12
				}
				s.must(drain(s.server.Name(), false))
				s.awaitAgreement()
				var added []*simcloud.Client
				for _, b := range s.Balancers {
					if b == s.two {
						b.Kill()
					} else {
						b.Stop()
					}
					b.Start()
					added = append(added, addFourClients(b)...) // they knock before it is ready
					s.Until("it is ready", b.Ready)
					if got := b.StatusOf(s.server).State; got != "draining" {
						s.Errorf("%s is ready, and the server is %s there", b.Name(), got)
					}
				}
				s.wantDrained(true)
				s.Until("the first hears how far the others are", func() bool {
					sum := balancer.ProgressOfDrain(s.one.Comets(), s.server.Name())
					for _, p := range s.one.Peers() {
						sum = sum.Add(p.Drains[s.server.Name()])
					}
					return sum.Done != keep && sum.Polls+sum.Tunnels == int64(stay)
				})
				s.Settle()
				wantClients(s.Cloud, stay, 24-stay)
				for _, k := range added {
					if k.Stats().Handshakes != 1 {
						s.Errorf("%s was moved, so it had been sent to the drained server", k.Name())
					}
				}
				s.server.Stop()
				s.three.Stop()
				s.three.Start() // it gets an order about a comet that it does not know
				s.awaitAgreement()
				s.server.Start()
				s.wantDrained(true)
				s.must(s.three.Undrain(s.server.Name()))
				s.wantDrained(false)
			})
		})
	}
}

func TestLatestOrderWinsAfterASplit(t *testing.T) {
	playTrio(t, nil, func(s trio) {
		name := s.server.Name()
		s.cutOffThird()
		s.must(s.one.DrainKeepingClients(name, false))
		s.Network.Heal()
		s.wantDrained(true)

		s.cutOffThird()
		s.must(s.three.DrainKeepingClients(name, false))
		time.Sleep(time.Second)
		s.must(s.two.Undrain(name))
		s.Network.Heal()
		s.wantDrained(false)
	})
}

func TestBalancersRebalanceInTurn(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	for name, after := range map[string]time.Duration{"ordered": 0, "automatic": 10 * time.Second} {
		t.Run(name, func(t *testing.T) {
			playTrio(t, func(cfg *balancer.Config) { cfg.RebalanceAfter = after }, func(s trio) {
				if after == 0 {
					s.must(s.two.Rebalance())
				}
				s.Until("all have rebalanced", func() bool {
					moving, ended := 0, 0
					for _, b := range s.Balancers {
						if r := b.Rebalancing(); r.UnderWay() && r.Moved > 0 {
							moving++
						} else if r != nil && !r.UnderWay() {
							ended++
						}
					}
					if moving > 1 {
						s.Fatalf("%d balancers move clients at once", moving)
					}
					return ended == 3
				})
				s.Settle()
				wantClients(s.Cloud, 6, 6)
				if n := moves(s.Cloud); n != 6 {
					s.Errorf("%d moves, want 6", n)
				}
			})
		})
	}
}

func TestRebalancingIsNotReplayed(t *testing.T) {
	playTrio(t, nil, func(s trio) {
		s.cutOffThird()
		s.must(s.one.Rebalance())
		s.Until("the second follows", func() bool { return s.two.Rebalancing() != nil })
		s.two.Kill()
		s.two.Start()
		s.Network.Heal()
		s.awaitAgreement()
		rebalanced(s.Cloud, s.one)
		if two, three := s.two.Rebalancing(), s.three.Rebalancing(); two != nil || three != nil {
			s.Errorf("after a restart: %+v; after a split: %+v", two, three)
		}
	})
}
