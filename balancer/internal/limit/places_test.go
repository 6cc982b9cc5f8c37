package limit

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// server takes a time for each request, and works on a limited number at once.
type server struct {
	workers chan struct{}
	each    func() time.Duration

	mu      sync.Mutex
	slowest time.Duration
}

func newServer(workers int, each time.Duration) *server {
	return &server{workers: make(chan struct{}, workers), each: func() time.Duration { return each }}
}

func (s *server) serve(p *Place) {
	began := time.Now()
	s.workers <- struct{}{}
	time.Sleep(s.each())
	<-s.workers
	p.End(Accepted)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.slowest = max(s.slowest, time.Since(began))
}

func await(p *Place) *Place {
	ready := make(chan struct{})
	p.Notify(func() { close(ready) })
	<-ready
	return p
}

// storm has n clients with their own addresses begin at once, and returns when each was done, in order.
func storm(l *Places, n int, client func(*Place)) (done []time.Duration) {
	began := time.Now()
	done = make([]time.Duration, n)
	var all sync.WaitGroup
	for i := range n {
		address := uint64(1000 + i)
		p := l.Reserve(address)
		all.Go(func() {
			client(await(p))
			done[i] = time.Since(began)
		})
	}
	all.Wait()
	slices.Sort(done)
	return done
}

// run checks at the end of a test that the limiter has forgotten everybody.
func run(t *testing.T, test func(*testing.T, *Places)) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		l := new(Places)
		test(t, l)
		time.Sleep(2 * placeDeadline)
		if s := l.Status(); s.Held+s.Waiting+len(l.clients)+l.turns.Len() > 0 || l.extra != 0 || l.timer != nil {
			t.Errorf("at the end: %+v, %d clients", s, len(l.clients))
		}
	})
}

func TestServersGetWhatTheyCanTake(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		workers, clients int
		each             time.Duration
		within, slowest  time.Duration
	}{
		"quick":             {2, 1000, time.Millisecond, 510 * time.Millisecond, 60 * time.Millisecond},
		"a pool of workers": {10, 3000, 100 * time.Millisecond, 31 * time.Second, 6 * time.Second},
		"a small pool":      {2, 200, 500 * time.Millisecond, 51 * time.Second, placeDeadline},
		"a slow pool":       {50, 1000, time.Second, 22 * time.Second, 7 * time.Second},
		"slow but parallel": {5000, 3000, 200 * time.Millisecond, 2200 * time.Millisecond, 200 * time.Millisecond},
		"slower, parallel":  {5000, 300, time.Second, 4 * time.Second, time.Second},
		"slowest, parallel": {5000, 3000, 4 * time.Second, 24 * time.Second, 4 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, l *Places) {
				s := newServer(c.workers, c.each)
				if took := slices.Max(storm(l, c.clients, s.serve)); took > c.within || s.slowest > c.slowest {
					t.Errorf("all were in after %v and a reply took %v, want at most %v and %v", took, s.slowest, c.within, c.slowest)
				}
			})
		})
	}
}

// A server may delay its refusals on purpose. Those who repeat a bad login must not keep out the others, even at their address.
func TestSlowDenialsKeepNobodyOut(t *testing.T) {
	t.Parallel()
	for _, addresses := range []uint64{1, 100} {
		t.Run(fmt.Sprint(addresses), func(t *testing.T) {
			run(t, func(t *testing.T, l *Places) {
				var all sync.WaitGroup
				for i := range uint64(100) {
					all.Go(func() {
						for range 10 {
							p := await(l.Reserve(i % addresses))
							time.Sleep(time.Second)
							p.End(Replied)
						}
					})
				}
				time.Sleep(5500 * time.Millisecond)
				began := time.Now()
				await(l.Reserve(0)).End(Accepted)
				if took := time.Since(began); took > time.Second {
					t.Errorf("a good login has waited for %v", took)
				}
				all.Wait()
			})
		})
	}
}

func TestLatenciesThatVaryAreNoOverload(t *testing.T) {
	run(t, func(t *testing.T, l *Places) {
		s := newServer(5000, 0)
		random := rand.New(rand.NewPCG(1, 2))
		s.each = func() time.Duration {
			s.mu.Lock()
			defer s.mu.Unlock()
			if isCacheMiss := random.IntN(10) < 3; isCacheMiss {
				return time.Duration(random.ExpFloat64() * float64(200*time.Millisecond))
			}
			return time.Millisecond
		}
		if done := storm(l, 3000, s.serve); done[2900] > 6*time.Second {
			t.Errorf("most were in after %v, which a fixed 500 a second would have beaten", done[2900])
		}
	})
}

func TestOneClientCannotHoldAllPlaces(t *testing.T) {
	run(t, func(t *testing.T, l *Places) {
		var hanging []*Place
		for range 1000 {
			hanging = append(hanging, l.Reserve(1), l.Enter(1))
		}
		if took := slices.Max(storm(l, 100, newServer(100, time.Millisecond).serve)); took > 60*time.Millisecond {
			t.Errorf("the others were in after %v", took)
		}
		for _, p := range hanging {
			p.End(Unknown)
		}
	})
}

func TestManyBehindOneAddress(t *testing.T) {
	run(t, func(t *testing.T, l *Places) {
		s := newServer(50, 100*time.Millisecond)
		began := time.Now()
		var all sync.WaitGroup
		for range 1000 {
			all.Go(func() { s.serve(await(l.Reserve(1))) })
		}
		all.Wait()
		if took := time.Since(began); took > 3*time.Second || s.slowest > queueTime {
			t.Errorf("all were in after %v, and a reply took %v", took, s.slowest)
		}
	})
}

func TestDismissEndsOnlyTheWaiting(t *testing.T) {
	run(t, func(t *testing.T, l *Places) {
		var places []*Place
		for i := range uint64(2 * basePlaces) {
			places = append(places, l.Reserve(i/2))
		}
		l.Dismiss()
		for i, p := range places {
			if got, want := await(p).HasEnded(), i >= basePlaces; got != want {
				t.Errorf("place %d has ended: %t, want %t", i, got, want)
			}
			p.End(Unknown)
		}
	})
}

// Whatever callers do, nobody waits beside a place that it may take.
func TestRandomUse(t *testing.T) {
	run(t, func(t *testing.T, l *Places) {
		random := rand.New(rand.NewPCG(3, 4))
		places := make([]*Place, 60)
		for range 20_000 {
			i := random.IntN(len(places))
			address := random.Uint64N(12) / (1 + random.Uint64N(6))
			places[i].End(Result(random.IntN(3)))
			places[i] = []func(uint64) *Place{l.Reserve, l.Reserve, l.Enter}[random.IntN(3)](address)
			time.Sleep(time.Duration(random.ExpFloat64() * float64(30*time.Millisecond)))
			l.mu.Lock()
			for _, c := range l.clients {
				if c.queue.Len() > 0 && !c.hasShareOf(l.window.places()) && l.held.Len() < l.window.places() {
					t.Errorf("address %d waits, although %d of %d places are held", c.address, l.held.Len(), l.window.places())
				}
			}
			l.mu.Unlock()
		}
		for _, p := range places {
			p.End(Unknown)
		}
	})
}

// hang reserves n places that get no reply, until the returned function is called.
func hang(l *Places, n int) (end func()) {
	var places []*Place
	for i := range n {
		places = append(places, l.Reserve(uint64(i)))
	}
	return func() {
		for _, p := range places {
			p.End(Unknown)
		}
	}
}

func expectHeld(t *testing.T, l *Places, when string, want int) {
	t.Helper()
	if got := l.Status().Held; got != want {
		t.Errorf("%s, %d places are held, want %d", when, got, want)
	}
}

func TestSilentServerGetsABoundedNumberUntilTheDeadline(t *testing.T) {
	run(t, func(t *testing.T, l *Places) {
		defer hang(l, 200)()
		time.Sleep(silenceTime)
		expectHeld(t, l, "at first", basePlaces)
		time.Sleep(8 * time.Second)
		expectHeld(t, l, "after a long silence", basePlaces+maxOpening)
		time.Sleep(5 * time.Second)
		expectHeld(t, l, "after the deadline", 200-basePlaces-maxOpening)
	})
}

func TestOnlyAnAcceptedRequestFreesOlderPlaces(t *testing.T) {
	run(t, func(t *testing.T, l *Places) {
		defer hang(l, 10)()
		time.Sleep(time.Second)
		l.Reserve(100).End(Replied)
		expectHeld(t, l, "after a denial", 10)
		accepted := l.Reserve(100)
		time.Sleep(time.Millisecond)
		defer hang(l, 1)()
		accepted.End(Accepted)
		expectHeld(t, l, "after a login", 1)
		if got, want := l.Status().Limit, basePlaces+10*maxCredit; got != want {
			t.Errorf("the limit is %d, want %d", got, want)
		}
	})
}

func TestNewestWaiterGoesFirstUnlessItsAddressHoldsAPlace(t *testing.T) {
	run(t, func(t *testing.T, l *Places) {
		defer hang(l, basePlaces-1)()
		previous := l.Reserve(100)
		older := l.Reserve(101)
		newer := l.Reserve(102)
		olderOfHolder := l.Reserve(0)
		newerOfHolder := l.Reserve(0)
		for i, p := range []*Place{newer, older, newerOfHolder, olderOfHolder} {
			previous.End(Unknown)
			if p.IsWaiting() {
				t.Errorf("turn %d has gone to another waiter", i)
			}
			previous = p
		}
		previous.End(Unknown)
	})
}

func TestSilenceAfterLateRepliesInOrderIsABacklog(t *testing.T) {
	run(t, func(t *testing.T, l *Places) {
		storm(l, basePlaces, newServer(1, 500*time.Millisecond).serve)
		time.Sleep(20 * time.Second)
		defer hang(l, 1000)()
		time.Sleep(5 * time.Second)
		expectHeld(t, l, "during the backlog", backlogPlaces)
		time.Sleep(maxBacklog)
		expectHeld(t, l, "when the backlog must be over", basePlaces+maxOpening)
	})
}

func TestLateReplyThatOvertakesShowsNoBacklog(t *testing.T) {
	run(t, func(t *testing.T, l *Places) {
		storm(l, basePlaces, newServer(1, 500*time.Millisecond).serve)
		defer hang(l, 1)()
		time.Sleep(2 * time.Second)
		newServer(1, 5*time.Second).serve(l.Reserve(100))
		defer hang(l, 100)()
		time.Sleep(2 * time.Second)
		expectHeld(t, l, "after a silence", 100)
	})
}

func TestEstimateFollowsThePaceOfAPool(t *testing.T) {
	run(t, func(t *testing.T, l *Places) {
		time.AfterFunc(20*time.Second, func() {
			if got := SlowerPace(l, new(Places)); got < 16 || got > 25 {
				t.Errorf("the estimate is %.1f a second, want about 20", got)
			}
		})
		storm(l, 600, newServer(4, 200*time.Millisecond).serve)
	})
}

// More places would only take memory, and delay the next steps of the clients that are in.
func TestQuickServerThatIsBusyKeepsASmallWindow(t *testing.T) {
	run(t, func(t *testing.T, l *Places) {
		s := newServer(1, time.Millisecond)
		storm(l, 1, s.serve)
		time.Sleep(time.Minute)
		storm(l, 1500, s.serve)
		if got := l.Status().Limit; got > 3*basePlaces {
			t.Errorf("the limit is %d, want at most %d", got, 3*basePlaces)
		}
	})
}

func TestWindowFollowsLoginsThatSlowDownGradually(t *testing.T) {
	run(t, func(t *testing.T, l *Places) {
		var all sync.WaitGroup
		waits := make([]time.Duration, 2000)
		for i := range waits {
			time.Sleep(20 * time.Millisecond)
			all.Go(func() {
				began := time.Now()
				p := await(l.Reserve(1))
				waits[i] = time.Since(began)
				time.Sleep(min(time.Duration(i)*4*time.Millisecond, 4*time.Second))
				p.End(Accepted)
			})
		}
		all.Wait()
		if longest := slices.Max(waits); longest > 2*time.Second {
			t.Errorf("with 50 logins a second, one has waited for %v", longest)
		}
	})
}

func TestAddressesThatHoldPlacesTakeTurns(t *testing.T) {
	run(t, func(t *testing.T, l *Places) {
		defer hang(l, basePlaces-1)()
		previous := l.Reserve(100)
		older := []*Place{l.Reserve(0), l.Reserve(1)}
		newer := []*Place{l.Reserve(0), l.Reserve(1)}
		for i, p := range slices.Concat(newer, older) {
			previous.End(Unknown)
			if p.IsWaiting() {
				t.Errorf("turn %d has gone to another waiter", i)
			}
			previous = p
		}
		previous.End(Unknown)
	})
}

func TestAddressWithItsShareBlocksNobodyBehindIt(t *testing.T) {
	run(t, func(t *testing.T, l *Places) {
		for range basePlaces {
			l.Reserve(1)
		}
		expectHeld(t, l, "with one address", basePlaces-2)
		l.Reserve(2)
		l.Reserve(2)
		expectHeld(t, l, "with two addresses", basePlaces)
		l.Enter(2)
		expectHeld(t, l, "with a request that was admitted elsewhere", basePlaces+1)
	})
}

func TestClientsThatGiveUpAddNoPlaces(t *testing.T) {
	run(t, func(t *testing.T, l *Places) {
		giveUp := hang(l, basePlaces)
		time.Sleep(time.Second)
		giveUp()
		if got := l.Status().Limit; got != basePlaces {
			t.Errorf("the limit is %d, want %d", got, basePlaces)
		}
	})
}

func TestEstimateFromSingleLogins(t *testing.T) {
	t.Parallel()
	for want, latencies := range map[float64][]time.Duration{8: nil, 8000: {0}, 16: {time.Second / 2}, 4: {time.Second, 5 * time.Second}} {
		var p pace
		for _, latency := range latencies {
			p.add(latency, 1)
		}
		if got := p.perSecond(); got != want {
			t.Errorf("after logins of %v, the estimate is %v a second, want %v", latencies, got, want)
		}
	}
}

// windowAfter returns the window of a server that has accepted a first request, and then n more in order, two a second.
func windowAfter(first, later time.Duration, n int) *window {
	w := &window{now: time.Unix(0, 0)}
	latency := first
	for range n + 1 {
		w.advance(w.now.Add(time.Second / 2))
		sent := w.now.Add(-latency)
		w.noteAccepted(sent, sent)
		latency = later
	}
	return w
}

func TestWhichRepliesAnnounceABacklog(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		window *window
		want   bool
	}{
		"late ones":              {windowAfter(time.Second, 5*time.Second, backlogStreak), true},
		"too few":                {windowAfter(time.Second, 5*time.Second, backlogStreak-1), false},
		"slower, but in time":    {windowAfter(time.Millisecond, minLateReply, backlogStreak), false},
		"as slow as ever":        {windowAfter(5*time.Second, 5*time.Second, backlogStreak), false},
		"late for over a minute": {windowAfter(time.Second, 5*time.Second, 130), false},
	} {
		w := c.window
		if w.isInBacklog() {
			t.Errorf("%s: got a backlog while replies keep coming, want none", name)
		}
		w.advance(w.now.Add(time.Second))
		if got := w.isInBacklog(); got != c.want {
			t.Errorf("%s: a silence is a backlog: %t, want %t", name, got, c.want)
		}
	}
}

func TestLoginTimeFallsAtOnceAndRisesSlowlyInAQueue(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		window *window
		want   time.Duration
	}{
		"the first login":   {windowAfter(time.Second/2, 0, 0), time.Second / 2},
		"a quicker login":   {windowAfter(5*time.Second, time.Second, 1), time.Second},
		"a second of queue": {windowAfter(time.Second, 5*time.Second, 2), time.Second + maxDrift},
		"a minute of queue": {windowAfter(time.Second, 5*time.Second, 120), maxDriftedLogin},
	} {
		if got := c.window.loginTime; got != c.want {
			t.Errorf("after %s, the login time is %v, want %v", name, got, c.want)
		}
	}
}

func TestLoginTimeRisesAtOnceAfterASilence(t *testing.T) {
	t.Parallel()
	const want = 5 * time.Second
	w := windowAfter(time.Millisecond, 0, 0)
	sent := w.now
	w.advance(sent.Add(want))
	w.noteAccepted(sent, sent)
	if w.loginTime != want {
		t.Errorf("the login time is %v, want %v", w.loginTime, want)
	}
}

func TestQuickLimiterDoesNotHideASlowOne(t *testing.T) {
	t.Parallel()
	slow := &Places{pace: pace{secondsEach: 0.5}}
	quick := &Places{pace: pace{secondsEach: 0.001}}
	if a, b := SlowerPace(slow, quick), SlowerPace(quick, slow); a != 2 || b != 2 {
		t.Errorf("got %v and %v requests a second, want 2", a, b)
	}
}
