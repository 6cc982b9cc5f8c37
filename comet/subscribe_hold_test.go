package comet

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/internal/turn"
	"github.com/halleycomet/halley/internal/test/memstore"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// holdScene is a comet at which each subscribe misses its turn, until the test decides on its channel.
type holdScene struct {
	*fixture
	cloud     *fakeCloud
	decisions sync.Map
	published int
}

func withHolds(t *testing.T, change func(*Config), test func(*testing.T, *holdScene)) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := &holdScene{cloud: &fakeCloud{}}
		judge := func(_ *Session, channel string, _ *Message) Decision {
			if isAllowed, ok := s.decisions.Load(channel); ok {
				return Decision{Allowed: isAllowed.(bool)}
			}
			time.Sleep(10 * time.Millisecond)
			return Decision{Error: turn.ErrMissed}
		}
		s.fixture = startPrepared(t, change, func(server *Server) {
			s.cloud.comet = server
			server.SetCloud(s.cloud)
			server.SetPolicy(strict{subscribe: judge})
		})
		defer func() { // This ends the subscribes that are still undecided.
			for _, left := range s.sessions.all() {
				left.asPublic().Expire()
			}
			s.check()
		}()
		test(t, s)
	})
}

func (s *holdScene) decide(isAllowed bool, channels ...string) {
	for _, channel := range channels {
		s.decisions.Store(channel, isAllowed)
	}
	time.Sleep(200 * time.Millisecond)
	s.check()
	if !isAllowed {
		time.Sleep(confirmationLead) // A refusal keeps this distance from its confirmation.
	}
}

// publish sends the next number on each channel, padded to about size bytes.
func (s *holdScene) publish(size int, channels ...string) {
	s.tb.Helper()
	for _, channel := range channels {
		s.published++
		parsed, _ := bayeux.Parse(fmt.Appendf(nil, `{"channel":%q,"data":{"n":%d,"pad":%q}}`, channel, s.published, strings.Repeat("x", size)))
		if _, err := s.Publish(s.tb.Context(), &parsed[0], ""); err != nil {
			s.tb.Fatal(err)
		}
	}
	s.check()
}

// expect polls, and compares the numbers and the codes of errors that arrive.
func (s *holdScene) expect(id, want string) {
	s.tb.Helper()
	messages, _ := bayeux.Parse([]byte(s.post(id, `[{"channel":"/meta/connect","clientId":"%","advice":{"timeout":0}}]`)))
	var got []string
	for _, m := range messages {
		if m.Error != "" {
			got = append(got, m.Error[:3])
		} else if m.Data != "" {
			got = append(got, string(m.Data.Field("n")))
		}
	}
	mustBe(s.tb, strings.Join(got, " "), want)
}

func TestEarlyConfirmationMissesNoMessage(t *testing.T) {
	withHolds(t, nil, func(t *testing.T, s *holdScene) {
		id := s.connected("/a")
		wantEvents(t, s.cloud, "interest /a true", "confirmed /a")
		s.publish(0, "/a", "/other", "/a")
		later := s.connected("/a")
		s.publish(0, "/a")
		s.expect(id, "")
		if s.channelExists("/a") || !slices.Equal(s.Interests(), []string{"/a"}) {
			t.Errorf("the channel exists: %t, and the interests are %v; want only an interest", s.channelExists("/a"), s.Interests())
		}
		s.decide(true, "/a")
		s.publish(0, "/a")
		s.expect(id, "1 3 4 5")
		s.expect(later, "4 5")
		wantEvents(t, s.cloud, "confirmed /a", "confirmed /a", "confirmed /a")
		if got := counter(s.stats.earlyConfirmations, "true"); got != 2 {
			t.Errorf("%v early confirmations were counted, want 2", got)
		}
	})
}

func TestOverlappingHoldsDeliverOnlyWhatIsAllowed(t *testing.T) {
	withHolds(t, nil, func(_ *testing.T, s *holdScene) {
		id := s.unconnected("/a/**", "/a/*")
		s.publish(0, "/a/x", "/a/y", "/a/deep/z", "/a/x")
		s.decide(true, "/a/x")
		mustHold(s.tb, s.post(id, `[{"channel":"/meta/subscribe","clientId":"%","subscription":"/a/x"}]`), `"n":1`, `"n":4`)
		s.publish(0, "/a/x", "/a/y", "/a/deep/z")
		s.expect(id, "5")
		s.decide(true, "/a/*")
		s.expect(id, "2 6")
		s.decide(false, "/a/**")
		s.expect(id, "403")
	})
}

func TestHoldEndsWithItsSubscribe(t *testing.T) {
	for name, end := range map[string]func(s *holdScene, id string){
		"denied":  func(s *holdScene, _ string) { s.decide(false, "/a") },
		"expired": func(s *holdScene, id string) { s.Session(id).Expire() },
		"withdrawn": func(s *holdScene, id string) {
			s.post(id, `[{"channel":"/meta/unsubscribe","clientId":"%","subscription":"/a"}]`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withHolds(t, nil, func(t *testing.T, s *holdScene) {
				id := s.connected("/a", "/undecided")
				s.publish(0, "/a")
				end(s, id)
				if got := s.cloud.take(); !slices.Contains(got, "interest /a false") {
					t.Errorf("the cloud heard %q, want the end of the interest in /a", got)
				}
			})
		})
	}
}

func TestOverflowOfAHoldCountsOnlyOnceItIsAllowed(t *testing.T) {
	for name, c := range map[string]struct {
		isAllowed, mayDrop bool
		want               string
	}{"denied": {want: "403"}, "allowed": {isAllowed: true, want: "402"}, "dropping": {true, true, "1 2"}} {
		small := func(cfg *Config) {
			cfg.MaxQueueBytes = 64 << 10
			if c.mayDrop {
				cfg.FullQueue = FullQueueDrop
			}
		}
		t.Run(name, func(t *testing.T) {
			withHolds(t, small, func(_ *testing.T, s *holdScene) {
				id := s.connected("/busy", "/quiet")
				s.publish(30_000, "/busy", "/busy", "/busy", "/quiet")
				s.decide(true, "/quiet")
				s.expect(id, "4")
				s.decide(c.isAllowed, "/busy")
				s.expect(id, c.want)
			})
		})
	}
}

func TestLongHoldIsDecidedFirst(t *testing.T) {
	withHolds(t, nil, func(_ *testing.T, s *holdScene) {
		id := s.connected(strings.Fields("/1 /2 /3 /4 /5 /6 /7 /8 /9 /busy")...)
		s.publish(longHold, "/busy")
		s.decide(true, "/busy")
		s.expect(id, "1")
	})
}

func TestHoldsOfStrangersEndNoOtherSession(t *testing.T) {
	const total = 8 << 20
	withHolds(t, func(c *Config) { c.MaxTotalQueueBytes = total }, func(t *testing.T, s *holdScene) {
		s.connected("/secret/*")
		quiet, busy := s.connected("/quiet"), s.connected("/busy")
		s.publish(longHold, slices.Repeat([]string{"/secret/x"}, 100)...)
		s.publish(0, "/quiet")
		s.publish(2*longHold, "/busy")
		if held, queued := s.channels.holds.memory, s.Server.backlog.total(); held > total/holdsShare || queued != 0 {
			t.Errorf("the holds take %d bytes, and %d of the queues' room; want at most %d, and none", held, queued, total/holdsShare)
		}
		s.decide(true, "/quiet", "/busy")
		s.decide(false, "/secret/*")
		s.expect(quiet, "101")
		s.expect(busy, "")
		if got := s.drops(dropHeldBytes); got != 1 {
			t.Errorf("%v messages were counted as dropped, want 1", got)
		}
	})
}

func TestSubscribeFailsWithoutRoomForItsHold(t *testing.T) {
	for name, limit := range map[string]func(*Server){
		"by half of the channels": func(s *Server) { s.channels.limits.channels = 4 },
		"by their memory":         func(s *Server) { s.channels.holds.maxMemory = 3 * holdOverhead },
	} {
		t.Run(name, func(t *testing.T) {
			withHolds(t, nil, func(t *testing.T, s *holdScene) {
				limit(s.Server)
				id := s.connected("/1", "/2")
				for _, channel := range []string{"/3", "/4", "/5"} {
					reply := s.post(id, `[{"channel":"/meta/subscribe","clientId":"%","subscription":"`+channel+`"}]`)
					mustHold(t, reply, `"successful":false,"error":"429::too_many_requests"`)
				}
				if got := counter(s.stats.earlyConfirmations, "false"); got != 3 || len(s.Interests()) != 2 {
					t.Errorf("%v subscribes have no hold, and the interests are %v; want 3, and two interests", got, s.Interests())
				}
				s.publish(1, "/2", "/3")
				s.decide(true, "/1", "/2", "/3")
				s.publish(1, "/3")
				s.expect(id, "1") // The session goes on, without the subscriptions that were refused.
				s.post(id, `[{"channel":"/meta/unsubscribe","clientId":"%","subscription":["/1","/2"]}]`)
				s.decide(true, "/a", "/b", "/c", "/d")
				s.connected("/a", "/b", "/c", "/d")
			})
		})
	}
}

func TestHeldMessagesPassTheExtensionsOfTheirSession(t *testing.T) {
	withHolds(t, nil, func(_ *testing.T, s *holdScene) {
		id := s.connected("/a")
		s.Session(id).AddExtension(Extension{Outgoing: func(_ *Session, m *Message) bool {
			if m.Data.Field("n") == "3" {
				s.decide(true, "/a") // The hold ends while this message is on its way there.
			}
			return m.Data.Field("n") != "2"
		}})
		s.publish(0, "/a", "/a", "/a", "/a")
		s.expect(id, "1 3 4")
	})
}

func TestDurableSubscriptionBeginsAtItsEarlyConfirmation(t *testing.T) {
	durable := func(c *Config) {
		c.DurableChannels = []string{"/d"}
		c.Store = memstore.New().Conn()
	}
	withHolds(t, durable, func(_ *testing.T, s *holdScene) {
		time.Sleep(time.Second)
		s.publish(0, "/d")
		time.Sleep(time.Second)
		plain, replaying := s.connected("/d"), s.connected("/*")
		s.post(replaying, `[{"channel":"/meta/subscribe","clientId":"%","subscription":"/d","ext":{"replay":{"/d":-1}}}]`)
		s.publish(0, "/d", "/d")
		time.Sleep(100 * time.Millisecond)
		s.decide(true, "/d")
		s.expect(plain, "2 3")
		got := s.post(replaying, connectBody)
		mustHold(s.tb, got, `"n":2,"pad":"","event"`, `"n":3,"pad":"","event"`)
		if strings.Count(got, `"n":`) != 2 {
			s.tb.Errorf("got %s, want no copies from the hold of the pattern", got)
		}
	})
}

func TestHoldTakesNoEchoThatIsTurnedOff(t *testing.T) {
	withHolds(t, func(c *Config) { c.BroadcastToPublisher = false }, func(t *testing.T, s *holdScene) {
		id := s.connected("/a")
		mustHold(t, s.post(id, `[{"channel":"/a","clientId":"%","data":{"n":99}}]`), `"successful":true`)
		s.publish(0, "/a")
		s.decide(true, "/a")
		s.expect(id, "1")
	})
}

func TestRepeatedSubscribeKeepsItsHold(t *testing.T) {
	withHolds(t, nil, func(_ *testing.T, s *holdScene) {
		id := s.connected("/a")
		s.publish(0, "/a")
		s.post(id, `[{"channel":"/meta/subscribe","clientId":"%","subscription":"/a"}]`)
		s.decide(true, "/a")
		s.expect(id, "1")
	})
}

func TestHoldsThatOverflowTheQueueTogetherEndTheirSession(t *testing.T) {
	withHolds(t, func(c *Config) { c.MaxQueueBytes = 64 << 10 }, func(_ *testing.T, s *holdScene) {
		id := s.connected("/a", "/b")
		s.publish(40_000, "/a", "/b")
		s.decide(true, "/a", "/b")
		s.expect(id, "402")
	})
}

func TestHoldKeepsTheInterestWhenTheLastSubscriberLeaves(t *testing.T) {
	withHolds(t, nil, func(t *testing.T, s *holdScene) {
		s.decide(true, "/a")
		subscriber := s.connected("/a")
		s.decisions.Delete("/a")
		s.connected("/a")
		s.post(subscriber, `[{"channel":"/meta/unsubscribe","clientId":"%","subscription":"/a"}]`)
		if got := s.cloud.take(); slices.Contains(got, "interest /a false") {
			t.Errorf("the cloud heard %q, want the interest in /a to stay", got)
		}
	})
}

func TestHoldLeavesDurableMessagesToTheCursor(t *testing.T) {
	durable := func(c *Config) {
		c.DurableChannels = []string{"/d"}
		c.Store = memstore.New().Conn()
	}
	withHolds(t, durable, func(t *testing.T, s *holdScene) {
		time.Sleep(time.Second)
		id := s.connected()
		s.post(id, `[{"channel":"/meta/subscribe","clientId":"%","subscription":"/d","ext":{"replay":{"/d":-1}}}]`)
		s.publish(0, "/d")
		time.Sleep(100 * time.Millisecond)
		s.decide(true, "/d")
		if got := s.post(id, connectBody) + s.post(id, connectBody); strings.Count(got, `"n":1`) != 1 {
			t.Errorf("got %s, want the message once", got)
		}
	})
}
