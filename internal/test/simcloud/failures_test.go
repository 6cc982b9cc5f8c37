package simcloud_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// These tests are rows of the table of failures in docs/reference/failures.md, with the times that it promises.

const (
	// atOnce allows for a few round trips.
	atOnce = 50 * time.Millisecond
	// reconnect allows for the first backoff of a client whose WebSocket was closed.
	reconnect = time.Second
)

func TestCometIsKilled(t *testing.T) {
	play(t, func(s *scene) {
		s.victim.Kill()
		s.takes(0, atOnce, "the victim is down", s.victimIsDown)
		s.takes(0, reconnect, "its clients have moved", s.movedAway)
		s.victim.Start()
		s.Settle()
		s.noticedNothing(s.spared)
		s.missed(2, s.affected)
		s.had(2, s.affected)
		for _, k := range s.affected {
			if k.Transport == client.LongPolling && k.Stats().Breaks > 0 {
				s.Errorf("%s has lost its connection instead of being told: %v", k.Name(), k.Errors())
			}
		}
	})
}

func TestMachineGoesSilent(t *testing.T) {
	play(t, func(s *scene) {
		began := time.Now()
		s.victim.Swallow()
		checks := balancer.DefaultConfig()
		untilFailedCheck := checks.CheckInterval*11/10 + checks.CheckTimeout // the interval varies by a tenth
		s.takes(0, untilFailedCheck+atOnce, "new sessions avoid the victim", func() bool { return s.balancer.StatusOf(s.victim).State != "healthy" })
		s.takes(0, 5500*time.Millisecond-time.Since(began), "the victim is down", s.victimIsDown)
		s.takes(0, reconnect+time.Second, "its clients have moved", s.movedAway) // a subscribe waits 1 s for the silent comet
		s.victim.Heal()
		s.Settle()
		s.noticedNothing(s.spared)
		s.had(2, s.affected)
	})
}

func TestShortFreezeIsADelay(t *testing.T) {
	play(t, func(s *scene) {
		s.victim.Freeze()
		time.Sleep(4*time.Second - atOnce)
		s.victim.Heal()
		time.Sleep(5 * time.Second)
		s.noticedNothing(s.all)
	})
}

func TestLongFreezeMovesTheClients(t *testing.T) {
	play(t, func(s *scene) {
		s.victim.Freeze()
		s.takes(4*time.Second-atOnce, 5500*time.Millisecond, "the victim is down", s.victimIsDown)
		s.takes(0, reconnect+time.Second, "its clients have moved", s.movedAway)
		s.victim.Heal()
		s.Settle()
		s.Until("the victim has ended their old sessions", func() bool { return s.victim.Server.Sessions() == 0 })
		s.noticedNothing(s.spared)
		s.had(2, s.affected)
	})
}

func TestCometShutsDown(t *testing.T) {
	play(t, func(s *scene) {
		began := time.Now()
		s.victim.Stop()
		if took := time.Since(began); took > 3*time.Second {
			s.Errorf("the shutdown took %v", took)
		}
		s.takes(0, reconnect, "its clients have moved", s.movedAway)
		if gossip, state := s.source.Sees(s.victim), s.balancer.StatusOf(s.victim).State; gossip != cluster.Left || !s.victimIsDown() {
			s.Errorf("it is %v in the gossip, and %q at the balancer", gossip, state)
		}
		s.noticedNothing(s.spared)
		s.missed(0, s.affected)
		s.had(1, s.affected)
	})
}

func TestOperatorDrainsAComet(t *testing.T) {
	play(t, func(s *scene) {
		var polled []string // the sessions of WebSockets are left to expire
		for _, k := range s.affected {
			if k.Transport == client.LongPolling {
				polled = append(polled, k.ClientID())
			}
		}
		if err := s.balancer.Drain(s.victim.Name(), false); err != nil {
			s.Fatal(err)
		}
		s.takes(0, 2*reconnect, "its clients have moved", s.movedAway)
		s.takes(0, 2*time.Second+atOnce, "their old sessions have ended", func() bool {
			return !slices.ContainsFunc(polled, func(id string) bool { return s.victim.Server.Session(id) != nil })
		})
		if s.AddClients(6); len(s.victim.Clients()) > 0 {
			s.Error("the victim got new clients")
		}
		s.noticedNothing(s.spared)
		s.missed(0, s.affected)
		s.had(1, s.affected)
		if err := s.balancer.Undrain(s.victim.Name()); err != nil {
			s.Fatal(err)
		}
	})
}

func TestNoCometIsHealthy(t *testing.T) {
	play(t, func(s *scene) {
		s.Clients[len(s.Clients)-1].Stop() // the publisher, which has no balancer
		for _, k := range s.Comets {
			k.Kill()
		}
		s.Until("all comets are down", func() bool { return !slices.ContainsFunc(s.Comets, s.balancer.Lives) })
		told := func(k *simcloud.Client) func() bool {
			return func() bool { return errors.Is(k.Errors(), client.Refused(bayeux.ErrorNoComet)) }
		}
		s.takes(4*time.Second, 7*time.Second+atOnce, "a new client is told", told(s.balancer.AddClient(client.LongPolling, nil)))
		s.takes(0, 4*time.Second+atOnce, "a new WebSocket is told", told(s.balancer.AddClient(client.WebSocket, nil)))
		s.victim.Start()
		s.Settle()
		s.had(2, s.all)
	})
}

func TestBrokenLinkLosesNothing(t *testing.T) {
	testenv.LongSimulation(t)
	for name, fault := range map[string]func(*scene){
		"reset": func(s *scene) {
			s.links().Swallow()
			time.Sleep(time.Second) // numbers are on their way
			s.links().Cut()
			s.links().Heal()
		},
		"refused": func(s *scene) { s.links().Refuse(); s.links().Cut() },
		"silent":  func(s *scene) { s.links().Swallow() },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(s *scene) {
				fault(s)
				time.Sleep(3 * time.Second) // with the backoff, well within max-interval
				s.links().Heal()
				s.Settle()
				s.noticedNothing(s.all)
			})
		})
	}
}

func TestSilentLinkIsNoticedByItsHeartbeat(t *testing.T) {
	play(t, func(s *scene) {
		s.links().Swallow()
		s.takes(0, 30*time.Second, "the link is down", func() bool { return !s.victim.LinkedTo(s.source) })
		s.links().Heal()
		s.Settle()
		s.noticedNothing(s.spared)
		s.had(1, s.affected)
	})
}

// The balancer is told that the victim is dead, too, and finds that it still answers.
func TestGossipSplitsAndHeals(t *testing.T) {
	play(t, func(s *scene) {
		gossip := s.victim.Port(simcloud.GossipPort)
		gossip.Swallow()
		s.Until("each half takes the other for dead", func() bool {
			return s.source.Sees(s.victim) == cluster.Failed && s.balancer.Sees(s.victim) == cluster.Failed && s.victim.Sees(s.source) == cluster.Failed
		})
		time.Sleep(35 * time.Second) // memberlist forgets the dead after 30 s
		gossip.Heal()
		s.takes(0, 5*time.Second, "the halves have met", func() bool { return s.victim.Sees(s.source) == cluster.Up })
		s.Settle()
		s.noticedNothing(s.all)
	})
}

func TestBalancerRestarts(t *testing.T) {
	for name, end := range map[string]func(*simcloud.Balancer){"stopped": (*simcloud.Balancer).Stop, "killed": (*simcloud.Balancer).Kill} {
		t.Run(name, func(t *testing.T) {
			if name == "killed" { // Elsewhere, a comet responds to the dead polls, and must then end their sessions.
				testenv.NeedLinux(t, testenv.Hangups)
			}
			play(t, func(s *scene) {
				began := time.Now()
				end(s.balancer)
				if took := time.Since(began); took > 2*time.Second {
					s.Errorf("the balancer took %v to end", took)
				}
				time.Sleep(time.Second)
				s.balancer.Start()
				s.Settle()
				s.had(1, s.all)
				s.missed(1, s.all) // the one that was on its way
			})
		})
	}
}

func TestOneOfTwoBalancersDies(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		c.AddComets(3)
		first, _ := c.AddBalancer(), c.AddBalancer()
		c.AddClients(6, "/chat")
		first.Kill()
		time.Sleep(reconnect)
		c.CheckDelivery("/chat")
		for _, k := range c.Clients {
			if stats := k.Stats(); stats.Handshakes != 1 || stats.Breaks != 1 {
				c.Errorf("%s (%s): %+v", k.Name(), k.Transport, stats)
			}
		}
	})
}
