package concurrency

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
	p.End(Replied)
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
func storm(l *Limiter, n int, client func(p *Place, address uint64)) (done []time.Duration) {
	began := time.Now()
	done = make([]time.Duration, n)
	var all sync.WaitGroup
	for i := range n {
		address := uint64(1000 + i)
		p := l.Reserve(Handshake, address)
		all.Go(func() {
			client(await(p), address)
			done[i] = time.Since(began)
		})
	}
	all.Wait()
	slices.Sort(done)
	return done
}

func (s *server) handshake(p *Place, _ uint64) { s.serve(p) }

// run checks at the end of a test that the limiter has forgotten everybody.
func run(t *testing.T, test func(*testing.T, *Limiter)) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		l := new(Limiter)
		test(t, l)
		time.Sleep(2 * Deadline)
		if s := l.Status(); s.Held+s.Waiting+len(l.clients)+l.turns.Len()+l.overdue.Len() > 0 || l.inProgress != [numSteps]int{} || l.addressesAt != l.inProgress || l.timer != nil {
			t.Errorf("at the end: %+v, %d clients, %v in progress", s, len(l.clients), l.inProgress)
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
		"quick":             {2, 3000, time.Millisecond, 1600 * time.Millisecond, 15 * time.Millisecond},
		"a pool of workers": {50, 3000, 100 * time.Millisecond, 7 * time.Second, 500 * time.Millisecond},
		"slow but parallel": {5000, 3000, 200 * time.Millisecond, 2 * time.Second, 200 * time.Millisecond},
		"slower, parallel":  {5000, 300, time.Second, 6 * time.Second, time.Second},
		"a slow pool":       {50, 1000, time.Second, 30 * time.Second, 6 * time.Second},
		"past the deadline": {5000, 300, 4 * time.Second, 40 * time.Second, 4 * time.Second},
		"near the deadline": {4, 200, 2030 * time.Millisecond, 125 * time.Second, 15 * time.Second},
		"slow logins":       {2, 200, time.Second, 101 * time.Second, 7 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, l *Limiter) {
				s := newServer(c.workers, c.each)
				if took := slices.Max(storm(l, c.clients, s.handshake)); took > c.within || s.slowest > c.slowest {
					t.Errorf("all were in after %v and a reply took %v, want at most %v and %v", took, s.slowest, c.within, c.slowest)
				}
			})
		})
	}
}

func TestServerThatBecomesSlowGetsFewer(t *testing.T) {
	run(t, func(t *testing.T, l *Limiter) {
		storm(l, 1000, newServer(1000, 50*time.Millisecond).handshake)
		before := l.Status()
		storm(l, 2000, newServer(4, 10*time.Millisecond).handshake)
		if after := l.Status(); before.Limit < 200 || after.Limit > 50 || after.PerSecond < 200 || after.PerSecond > 800 {
			t.Errorf("got %+v and then %+v, want a low limit and about 400 a second", before, after)
		}
	})
}

// The new latency is no sign of overload, which only a new baseline can show.
func TestBaselineFollowsTheServer(t *testing.T) {
	run(t, func(t *testing.T, l *Limiter) {
		storm(l, 100, newServer(1000, time.Millisecond).handshake)
		if took := slices.Max(storm(l, 1000, newServer(1000, 200*time.Millisecond).handshake)); took > 5*time.Second {
			t.Errorf("all were in after %v", took)
		}
	})
}

func TestBaselineFollowsTheServerPastTheDeadline(t *testing.T) {
	run(t, func(t *testing.T, l *Limiter) {
		storm(l, 100, newServer(1000, time.Millisecond).handshake)
		if took := slices.Max(storm(l, 300, newServer(1000, Deadline+time.Second/2).handshake)); took > time.Minute {
			t.Errorf("all were in after %v", took)
		}
	})
}

// A server may delay its refusals on purpose. Those who repeat a bad login must not keep out the others, even at their address.
func TestSlowDenialsKeepNobodyOut(t *testing.T) {
	t.Parallel()
	for _, addresses := range []uint64{1, 100} {
		t.Run(fmt.Sprint(addresses), func(t *testing.T) {
			run(t, func(t *testing.T, l *Limiter) {
				var all sync.WaitGroup
				for i := range uint64(100) {
					all.Go(func() {
						for range 10 {
							p := await(l.Reserve(Handshake, i%addresses))
							time.Sleep(time.Second)
							p.End(Denied)
						}
					})
				}
				time.Sleep(5500 * time.Millisecond)
				began := time.Now()
				await(l.Reserve(Handshake, 0)).End(Replied)
				if took := time.Since(began); took > time.Second {
					t.Errorf("a good login has waited for %v", took)
				}
				all.Wait()
			})
		})
	}
}

func TestLatenciesThatVaryAreNoOverload(t *testing.T) {
	run(t, func(t *testing.T, l *Limiter) {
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
		if done := storm(l, 3000, s.handshake); done[2900] > 6*time.Second {
			t.Errorf("most were in after %v, which a fixed 500 a second would have beaten", done[2900])
		}
	})
}

func TestErrorsLowerTheLimit(t *testing.T) {
	run(t, func(t *testing.T, l *Limiter) {
		storm(l, 50, func(p *Place, _ uint64) { p.End(Failed) })
		if got := l.Status().Limit; got != minLimit {
			t.Errorf("the limit is %d, want %d", got, minLimit)
		}
	})
}

func TestOneClientCannotLowerTheLimit(t *testing.T) {
	run(t, func(t *testing.T, l *Limiter) {
		s := newServer(1000, 100*time.Millisecond)
		for range 3 {
			before := l.Status().Limit
			for _, latency := range []time.Duration{0, time.Second, 2 * Deadline, 0} {
				for _, result := range []Result{Replied, Failed} {
					var all sync.WaitGroup
					for range 30 {
						all.Go(func() {
							p := await(l.Reserve(Handshake, 1))
							time.Sleep(latency)
							p.End(result)
						})
					}
					all.Wait()
				}
			}
			storm(l, 2*before, s.handshake)
			if got := l.Status().Limit; got < before {
				t.Fatalf("the limit has fallen from %d to %d", before, got)
			}
		}
	})
}

func TestOneClientCannotLowerTheLimitFurtherAfterOthersHadErrors(t *testing.T) {
	run(t, func(t *testing.T, l *Limiter) {
		for address := range uint64(3) {
			l.Reserve(Handshake, address).End(Failed)
		}
		want := l.Status().Limit
		for range 100 {
			l.Reserve(Handshake, 0).End(Failed)
		}
		if got := l.Status().Limit; got != want {
			t.Errorf("the limit is %d, want %d", got, want)
		}
	})
}

func TestOneClientCannotHoldAllPlaces(t *testing.T) {
	run(t, func(t *testing.T, l *Limiter) {
		var hanging []*Place
		for range 1000 {
			hanging = append(hanging, l.Reserve(Handshake, 1), l.Follow(Subscribe, 1))
		}
		if took := slices.Max(storm(l, 100, newServer(100, time.Millisecond).handshake)); took > 20*time.Millisecond {
			t.Errorf("the others were in after %v", took)
		}
		for _, p := range hanging {
			p.End(Unknown)
		}
	})
}

func TestManyBehindOneAddress(t *testing.T) {
	run(t, func(t *testing.T, l *Limiter) {
		s := newServer(50, 100*time.Millisecond)
		began := time.Now()
		var all sync.WaitGroup
		for range 1000 {
			all.Go(func() { s.serve(await(l.Reserve(Handshake, 1))) })
		}
		all.Wait()
		if took := time.Since(began); took > 3*time.Second || s.slowest > 500*time.Millisecond {
			t.Errorf("all were in after %v, and a reply took %v", took, s.slowest)
		}
	})
}

func TestNextStepsGoBeforeFurtherHandshakes(t *testing.T) {
	run(t, func(t *testing.T, l *Limiter) {
		logins, subscribes := newServer(100, time.Millisecond), newServer(2, 10*time.Millisecond)
		done := storm(l, 1000, func(p *Place, address uint64) {
			logins.serve(p)
			subscribes.serve(l.Follow(Subscribe, address))
		})
		if subscribes.slowest > 250*time.Millisecond || done[999] > 5100*time.Millisecond {
			t.Errorf("a subscribe took %v, and all were done after %v", subscribes.slowest, done[999])
		}
	})
}

func TestStepsOfOlderSessionsTakeNoPlace(t *testing.T) {
	run(t, func(t *testing.T, l *Limiter) {
		l.Reserve(Handshake, 1).End(Replied)
		time.Sleep(time.Minute)
		if l.Follow(Subscribe, 1) != nil {
			t.Error("a subscribe has got a place, a minute after the last handshake")
		}
	})
}

func TestDeadlineFreesAPlace(t *testing.T) {
	run(t, func(t *testing.T, l *Limiter) {
		for i := range uint64(initialLimit) {
			defer l.Reserve(Handshake, i).End(Unknown)
		}
		began := time.Now()
		await(l.Reserve(Handshake, 100)).End(Unknown)
		if took := time.Since(began); took != Deadline {
			t.Errorf("the wait took %v, want %v", took, Deadline)
		}
	})
}

func TestDismissEndsOnlyTheWaiting(t *testing.T) {
	run(t, func(t *testing.T, l *Limiter) {
		var places []*Place
		for i := range uint64(2 * initialLimit) {
			places = append(places, l.Reserve(Handshake, i/2))
		}
		l.Dismiss()
		for i, p := range places {
			if got, want := await(p).HasEnded(), i >= initialLimit; got != want {
				t.Errorf("place %d has ended: %t, want %t", i, got, want)
			}
			p.End(Unknown)
		}
	})
}

// Whatever callers do, nobody waits beside a place that it may take.
func TestRandomUse(t *testing.T) {
	run(t, func(t *testing.T, l *Limiter) {
		random := rand.New(rand.NewPCG(3, 4))
		places := make([]*Place, 60)
		for range 20_000 {
			i, step, address := random.IntN(len(places)), Step(random.IntN(numSteps)), random.Uint64N(12)/(1+random.Uint64N(6))
			places[i].End(Result(random.IntN(4)))
			places[i] = []func(Step, uint64) *Place{l.Reserve, l.Reserve, l.Enter, l.Follow}[random.IntN(4)](step, address)
			time.Sleep(time.Duration(random.ExpFloat64() * float64(30*time.Millisecond)))
			l.mu.Lock()
			for _, c := range l.clients {
				if c.queue.Len() > 0 && c.held == 0 && l.held.Len() < l.limit.places() {
					t.Errorf("address %d waits, although %d of %d places are held", c.address, l.held.Len(), l.limit.places())
				}
			}
			l.mu.Unlock()
		}
		for _, p := range places {
			p.End(Unknown)
		}
	})
}
