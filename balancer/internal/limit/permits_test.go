package limit

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
)

func newTestLimiter(l PermitLimits) *Permits {
	return NewPermits(func() *PermitLimits { return &l })
}

// Each limit applies only to its own use, and releasing a permit makes room.
func TestPermitLimits(t *testing.T) {
	for _, c := range []struct {
		name   string
		limits PermitLimits
		room   [NumUses]int // requests, polls, tunnels that find room one after the other
	}{
		{"none", PermitLimits{}, [NumUses]int{9, 9, 9}},
		{"connections", PermitLimits{MaxConns: 4}, [NumUses]int{4, 0, 0}},
		{"held", PermitLimits{MaxHeld: 2}, [NumUses]int{9, 2, 9}},
		{"waiting", PermitLimits{MaxWaiting: 3}, [NumUses]int{3, 9, 9}},
		{"all", PermitLimits{MaxConns: 6, MaxHeld: 2, MaxWaiting: 3}, [NumUses]int{3, 2, 1}},
	} {
		g := newTestLimiter(c.limits)
		var slots []Permit
		for u, want := range c.room {
			n := 0
			for range 9 {
				if s, ok := g.TryAcquire(Use(u)); ok {
					slots = append(slots, s)
					n++
				}
			}
			if n != want {
				t.Errorf("%s: %d times %v, want %d", c.name, n, Use(u), want)
			}
		}
		for _, s := range slots {
			s.Release()
		}
		if n := g.Conns(); n != 0 || g.InUse(ForPoll) != 0 || g.InUse(ForRequest) != 0 {
			t.Errorf("%s: %d are left", c.name, n)
		}
	}
}

// Each use has a FIFO queue, which new arrivals do not overtake.
func TestPermitQueue(t *testing.T) {
	g := newTestLimiter(PermitLimits{MaxHeld: 1, MaxWaiting: 1, MaxQueue: 4})
	poll, _ := g.TryAcquire(ForPoll)
	request, _ := g.TryAcquire(ForRequest)
	var turns []*PermitWaiter
	for _, u := range []Use{ForPoll, ForRequest, ForPoll, ForRequest} {
		turn, ok := g.Enqueue(u)
		if !ok {
			t.Fatal("no place in the queue")
		}
		turns = append(turns, turn)
	}
	if _, ok := g.Enqueue(ForPoll); ok {
		t.Error("a fifth place")
	}
	want := func(ready ...bool) {
		t.Helper()
		for i, is := range ready {
			select {
			case <-turns[i].Ready:
				if !is || !turns[i].granted {
					t.Errorf("turn %d is over, granted %v", i, turns[i].granted)
				}
			default:
				if is {
					t.Errorf("turn %d still waits", i)
				}
			}
		}
	}
	want(false, false, false, false)
	request.Release() // no poll may have it
	want(false, true, false, false)
	if _, ok := g.TryAcquire(ForRequest); ok {
		t.Error("somebody went before those who queue")
	}
	poll.Release()
	want(true, true, false, false)
	second, granted := g.Dequeue(turns[0])
	if !granted {
		t.Fatal("turn 0 has no slot")
	}
	if _, granted := g.Dequeue(turns[2]); granted { // given up
		t.Error("turn 2 has a slot")
	}
	second.Release()
	if s, ok := g.TryAcquire(ForPoll); !ok {
		t.Error("nobody queues any more, and there is room")
	} else {
		s.Release()
	}
	g.CancelWaiters()
	<-turns[3].Ready
	if _, granted := g.Dequeue(turns[3]); granted || g.Waiters() != 0 {
		t.Error("turn 3 has a slot of a comet that is down")
	}
}

// A comet that was full has room again only when it is a tenth below its limits.
func TestPermitHeadroom(t *testing.T) {
	g := newTestLimiter(PermitLimits{MaxConns: 10})
	var slots []Permit
	for range 10 {
		s, _ := g.TryAcquire(ForTunnel)
		slots = append(slots, s)
	}
	for i, want := range []bool{false, true, true} {
		slots[i].Release()
		if g.HasHeadroom() != want {
			t.Errorf("%d left: %v", i+1, g.HasHeadroom())
		}
	}
	if one := newTestLimiter(PermitLimits{MaxHeld: 1}); !one.HasHeadroom() {
		t.Error("nobody is there, and there is no room")
	}
}

// Under concurrent use, no limit is exceeded, no wake-up is lost and no permit leaks.
func TestPermitsConcurrently(t *testing.T) {
	limits := PermitLimits{MaxConns: 5, MaxHeld: 3, MaxWaiting: 3, MaxQueue: 1000}
	g := newTestLimiter(limits)
	var now, most atomic.Int64
	var wg sync.WaitGroup
	for range 16 {
		wg.Go(func() {
			for range 2000 {
				u := Use(rand.IntN(NumUses))
				s, ok := g.TryAcquire(u)
				if !ok {
					turn, queued := g.Enqueue(u)
					if !queued {
						t.Error("the queue is full")
						return
					}
					if rand.IntN(4) > 0 {
						<-turn.Ready // for ever, if a wake-up were lost
					}
					if s, ok = g.Dequeue(turn); !ok {
						continue
					}
				}
				n := now.Add(1)
				for have := most.Load(); n > have && !most.CompareAndSwap(have, n); have = most.Load() {
				}
				now.Add(-1)
				s.Release()
			}
		})
	}
	wg.Wait()
	if most.Load() > int64(limits.MaxConns) || g.Conns() != 0 || g.Waiters() != 0 {
		t.Errorf("at most %d at once; %d in use and %d waiting at the end", most.Load(), g.Conns(), g.Waiters())
	}
	for u := range Use(NumUses) {
		if g.InUse(u) != 0 || g.Queued(u) != 0 || g.queues[u].Len() != 0 {
			t.Errorf("%v: %d in use, %d queued", u, g.InUse(u), g.Queued(u))
		}
	}
}

func BenchmarkPermits(b *testing.B) {
	for name, l := range map[string]PermitLimits{"unlimited": {}, "limited": {MaxConns: 1000, MaxWaiting: 1000}} {
		b.Run(name, func(b *testing.B) {
			g := newTestLimiter(l)
			b.ReportAllocs()
			for b.Loop() {
				s, _ := g.TryAcquire(ForRequest)
				s.Release()
			}
		})
	}
}

// Under MaxConns, waiters are served in order of arrival across uses. When a limit is raised, waiters go before new
// arrivals.
func TestPermitOrder(t *testing.T) {
	for _, order := range [][]Use{{ForPoll, ForRequest}, {ForRequest, ForPoll}} {
		g := newTestLimiter(PermitLimits{MaxConns: 1, MaxQueue: 4})
		tunnel, _ := g.TryAcquire(ForTunnel)
		first, _ := g.Enqueue(order[0])
		second, _ := g.Enqueue(order[1])
		tunnel.Release()
		if !first.granted || second.granted {
			t.Errorf("%v: granted %v, %v", order, first.granted, second.granted)
		}
	}
	limits := &PermitLimits{MaxHeld: 1, MaxQueue: 4}
	g := NewPermits(func() *PermitLimits { return limits })
	g.TryAcquire(ForPoll)
	waits, _ := g.Enqueue(ForPoll)
	limits = &PermitLimits{MaxHeld: 2, MaxQueue: 4}
	if _, ok := g.TryAcquire(ForPoll); ok || !waits.granted {
		t.Errorf("who came entered: %v; who waited did: %v", ok, waits.granted)
	}
}
