package simcloud_test

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Each schedule combines troubles of which none is a reason to end a session. So all sessions must continue, with every
// message once and in order.
func TestSessionsContinueThroughSeededSchedules(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	rounds := testenv.Rounds(6, 60)
	if testenv.Race { // The larger sample would take minutes.
		rounds = 6
	}
	occasions := []occasion{onStop, onDrain, onRebalancing}
	for round := range rounds {
		why := occasions[round%len(occasions)]
		t.Run(fmt.Sprint(round, ",", why), func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				c.Rand = rand.New(rand.NewPCG(c.Rand.Uint64(), uint64(round)))
				s := newMoveSchedule(c, why)
				s.plan()
				s.play()
				s.check()
			})
		})
	}
}

const (
	spokenChannel     = "/spoken"
	scheduleFeedPause = 150 * time.Millisecond
	// longestOutage is within the 4 s for which the manual promises that a comet's pause only delays its clients.
	longestOutage = 3900 * time.Millisecond
	// longWait is how long a request must have waited for its session before it may be refused.
	longWait = 6 * time.Second
)

// moveSchedule is a scene with clients of all kinds, and the troubles that their moves will meet.
type moveSchedule struct {
	*askScene
	why     occasion
	staying []*simcloud.Comet
	third   *simcloud.Comet // gets no session, but has to send its marks
	leaver  *simcloud.Comet
	talkers map[*poller]*talker
	absent  *absentPage
	events  []scheduledEvent
	bursts  []*feed

	pauseEnds time.Duration // This is 0 if no comet pauses.
}

type scheduledEvent struct {
	at   time.Duration
	what string
	do   func()
}

func newMoveSchedule(c *simcloud.Cloud, why occasion) *moveSchedule {
	withTimeToSpare := func(cfg *simcloud.CometConfig) { cfg.DrainTimeout = time.Minute }
	s := &moveSchedule{askScene: newAskScene(c, withTimeToSpare), why: why, talkers: map[*poller]*talker{}}
	for _, kind := range clientKinds {
		login := s.newLogin()
		s.Balancers[0].AddClient(kind.transport, append(s.someTeams(), plainChannel, durableChannel), kind.option, func(cfg *client.Config) {
			cfg.HandshakeExt = func() bayeux.RawJSON { return login }
			cfg.BackoffMin = 10 * time.Millisecond
			cfg.MaxNetworkDelay = replyLimit
		})
	}
	for _, pause := range []time.Duration{promptPause, c.Between(time.Second, 7*time.Second), c.Between(7*time.Second, 9*time.Second)} {
		s.addPollers(1, pause, append(s.someTeams(), durableChannel, burstChannel, spokenChannel)...)
	}
	for range 3 {
		p := s.addPoller(s.someTeams()...)
		s.talkers[p] = &talker{poller: p, spoken: &feed{name: p.name, channel: spokenChannel}}
		p.repeat(c.Between(50*time.Millisecond, 300*time.Millisecond), s.talkers[p].step)
	}
	s.absent = s.addAbsentPage(c.Between(time.Second, longestOutage))
	s.settleUsers()
	added := c.AddComets(4, s.options...)
	s.staying = added[:2]
	s.third = added[2]
	s.leaver = added[3]
	s.beginDrain(s.third)
	time.Sleep(time.Second)
	s.feedFrom(scheduleFeedPause, s.staying[0], s.third)
	if why != onStop {
		s.feedFrom(scheduleFeedPause, s.old)
	}
	return s
}

func (s *moveSchedule) someTeams() []string {
	return teamChannels([]int{0, 1, 2, 3, 8}[s.Rand.IntN(5)])
}

func (s *moveSchedule) add(at time.Duration, what string, do func()) {
	s.events = append(s.events, scheduledEvent{at, what, do})
}

// plan chooses about two thirds of the troubles, and a moment for each.
func (s *moveSchedule) plan() {
	const beginning = 200 * time.Millisecond
	s.add(beginning, "sessions begin to leave", func() { s.beginMoves(s.why) })
	for _, trouble := range []func(time.Duration){s.planSlowBackend, s.planJoin, s.planPause, s.planLeave, s.planStoreOutage, s.planBurst} {
		if s.Rand.IntN(3) > 0 {
			latest := []time.Duration{2 * beginning, 3 * time.Second}[s.Rand.IntN(2)]
			trouble(s.Between(0, latest))
		}
	}
	slices.SortStableFunc(s.events, func(a, b scheduledEvent) int { return cmp.Compare(a.at, b.at) })
}

func (s *moveSchedule) planSlowBackend(time.Duration) {
	latency := s.Between(100*time.Millisecond, 2*time.Second)
	s.add(0, fmt.Sprint("the backend takes ", latency), func() { s.backend.setLatency(latency) })
}

func (s *moveSchedule) planJoin(at time.Duration) {
	var joiner *simcloud.Comet
	s.add(at, "a comet joins", func() { joiner = s.StartComet(s.options...) })
	s.add(at+500*time.Millisecond, "the new comet publishes if all are linked to it", func() {
		isUnlinked := func(k *simcloud.Comet) bool { return k != joiner && !k.LinkedTo(joiner) }
		if !slices.ContainsFunc(s.Comets, isUnlinked) {
			s.startFeed(joiner, plainChannel)
		}
	})
}

// planLeave waits for the end of a pause, because the two together can end a session: a comet that leaves does not wait for a
// move that is stalled after its Cut. TestLinkThatLosesMessagesAfterTheCutEndsTheSession has such a broken link.
func (s *moveSchedule) planLeave(at time.Duration) {
	s.add(max(at, s.pauseEnds), "a comet leaves", func() { s.stopping.Go(s.leaver.Stop) })
}

func (s *moveSchedule) planPause(at time.Duration) {
	k := []*simcloud.Comet{s.old, s.staying[0], s.third}[s.Rand.IntN(3)]
	s.add(at, k.Name()+" pauses", k.Freeze)
	s.pauseEnds = at + s.Between(time.Second, longestOutage)
	s.add(s.pauseEnds, k.Name()+" resumes", k.Heal)
}

func (s *moveSchedule) planStoreOutage(at time.Duration) {
	s.add(at, "the store is unavailable", func() { s.Store.SetDown(true) })
	s.add(at+s.Between(time.Second, longestOutage), "the store is back", func() { s.Store.SetDown(false) })
}

func (s *moveSchedule) planBurst(at time.Duration) {
	s.add(at, "a burst fills the queues", func() { s.bursts = append(s.bursts, s.burst(s.staying[1], 512<<10)) })
}

func (s *moveSchedule) play() {
	s.Network.SetLatency(s.Between(time.Millisecond, 2*hop))
	began := time.Now()
	for _, event := range s.events {
		time.Sleep(time.Until(began.Add(event.at)))
		s.Note("%s", event.what)
		event.do()
	}
	s.awaitMoves(s.why)
}

func (s *moveSchedule) check() {
	s.finish(s.Clients...)
	s.expectContinued(s.Clients...)
	for _, k := range s.Clients {
		if errors.Is(k.Errors(), client.ErrTimeout) {
			s.Errorf("%s has waited for more than %v: %v", k.Name(), replyLimit, k.Errors())
		}
	}
	feeds := slices.Concat(s.feeds, s.bursts)
	for _, k := range s.talkers {
		k.stop()
		feeds = append(feeds, k.spoken)
	}
	s.finishPollers()
	s.absent.expectContinued(s.feeds)
	for _, p := range s.pollers {
		hasLostSubscribe := s.talkers[p] != nil && s.talkers[p].hasLostSubscribe
		if !hasLostSubscribe {
			p.expectContinued(feeds...)
		} else if !p.hasEnded() {
			s.Errorf("%s has kept its session although a subscribe has failed", p.name)
		}
	}
}

// talker is a poller that polls, publishes and subscribes in turn, so that each kind of request meets each step of a move.
type talker struct {
	*poller
	spoken           *feed
	steps            int
	hasLostSubscribe bool
}

func (k *talker) step() {
	k.steps++
	var failure string
	switch k.steps % 4 {
	case 1: // A refused publish is repeated, so its subscribers notice if it was published after all.
		failure = k.request(spokenChannel, fmt.Sprintf(`"data":"%s %d"`, k.name, k.spoken.last+1)).Error
		if failure == "" {
			k.spoken.last++
		}
	case 3:
		failure = k.subscribe(fmt.Sprint("/extra-", k.steps))
		k.hasLostSubscribe = k.hasLostSubscribe || failure != ""
	default:
		k.connect()
	}
	if took := time.Since(k.lastRequest); failure != "" && took < longWait {
		k.Errorf("%s got the error %q after only %v", k.name, failure, took)
	}
}
