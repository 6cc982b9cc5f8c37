package fleet

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMostOut(t *testing.T) {
	for _, c := range []struct{ percent, comets, want int }{
		{50, 1, 1}, {50, 2, 1}, {50, 3, 2}, {50, 4, 2}, {50, 5, 3}, {0, 10, 1}, {10, 30, 3}, {100, 7, 7},
	} {
		s := Settings{MaxEjected: c.percent}
		if got := s.maxEjectedOf(c.comets); got != c.want {
			t.Errorf("%d %% of %d: %d, want %d", c.percent, c.comets, got, c.want)
		}
	}
}

func hosts(n int) (urls []string) {
	for i := range n {
		urls = append(urls, fmt.Sprintf("http://c%d", i))
	}
	return urls
}

func (b *testFleet) inState(s lifecycle.State) (n int) {
	for _, c := range b.fleet.Snapshot().Comets {
		if c.Is(s) {
			n++
		}
	}
	return n
}

// All comets fall silent at once: they are suspect, keep
// their sessions and get the new ones. Those that are back are as before, one by one.
func TestFleetIsNotEmptied(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, hosts(4)...)
		b.run()
		for i := range 4 {
			b.silent(fmt.Sprintf("c%d:80", i))
		}
		b.after(time.Minute)
		if down, suspect := b.inState(lifecycle.Down), b.inState(lifecycle.Suspect); down != 0 || suspect != 4 {
			t.Fatalf("%d down, %d suspect", down, suspect)
		}
		gauges := gathered(t, collector{b.fleet})
		if gauges[""] != 4 {
			t.Errorf("%v comets are said to be spared", gauges[""])
		}
		if n := b.counted("spared"); n < 2 {
			t.Errorf("%d times spared", n)
		}
		for n := range 50 {
			d := b.fleet.Route(&RoutingKeys{Handshake: true, IP: testIP(n)})
			if d.Comet == nil || !d.Comet.Is(lifecycle.Suspect) {
				t.Fatalf("a new session: %+v", d)
			}
		}
		for _, c := range b.fleet.Snapshot().Comets {
			b.fleet.ReportUnreachable(c, errors.New("i/o timeout"))
			b.want(c.Addr, lifecycle.Suspect)
		}
		// That a connection is refused is proof, however many there are.
		for _, c := range b.fleet.Snapshot().Comets {
			if c.Is(lifecycle.Suspect) {
				b.refuses(c.Addr)
				b.fleet.ReportRefused(c)
			}
		}
		if n := b.inState(lifecycle.Down); n != 4 {
			t.Errorf("%d down", n)
		}
		for i := range 4 {
			b.answers(fmt.Sprintf("c%d:80", i))
		}
		b.after(5 * time.Second)
		if n := b.inState(lifecycle.Healthy); n != 4 {
			t.Errorf("%d healthy", n)
		}
		if n := gathered(t, collector{b.fleet})[""]; n != 0 {
			t.Errorf("%v comets are still said to be spared", n)
		}
	})
}

// Dead, draining and never healthy comets do not count for max-ejected, so two of the other four may be down.
func TestOutliersOfWhatIsLeft(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, hosts(8)...)
		b.silent("c5:80")
		b.run()
		b.after(time.Minute)
		b.want("c5:80", lifecycle.Down)
		for i := range 2 {
			addr := fmt.Sprintf("c%d:80", i)
			b.refuses(addr)
			b.fleet.ReportRefused(b.comet(addr))
		}
		if err := b.fleet.Drain("http://c2:80", MoveClients); err != nil {
			t.Fatal(err)
		}
		b.fails("c3:80", errHealthPage)
		b.fails("c4:80", errHealthPage)
		b.fails("c6:80", errHealthPage)
		b.after(time.Minute)
		if down := b.inState(lifecycle.Down); down != 5 || b.inState(lifecycle.Suspect) != 1 {
			t.Errorf("%+v", b.fleet.Status())
		}
		b.silent("c2:80")
		b.after(time.Minute)
		b.want("c2:80", lifecycle.Down) // a draining comet is not spared
	})
}

// A flapping comet has an ever longer probation, during which it keeps its sessions. A long healthy period resets that.
func TestFlapping(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, "http://a", "http://b")
		b.run()
		a := b.comet("a:80")
		back := func() time.Duration {
			t.Helper()
			b.refuses("a:80")
			b.fleet.ReportRefused(a)
			b.want("a:80", lifecycle.Down)
			b.answers("a:80")
			began := time.Now()
			b.after(300 * time.Millisecond)
			if !a.IsAlive() {
				t.Fatal("its sessions are not served")
			}
			b.until("a:80", lifecycle.Healthy)
			return time.Since(began)
		}
		for i, seconds := range []int{0, 2, 4, 8, 16, 32, 60, 60} {
			want := time.Duration(seconds) * time.Second
			if got := back(); got < want || got > want+time.Second {
				t.Errorf("failure %d: well again after %v, want %v", i+1, got, want)
			}
			if fresh := time.Since(time.Unix(0, a.slowStartAt.Load())); fresh > 500*time.Millisecond {
				t.Errorf("failure %d: it starts slowly since %v", i+1, fresh)
			}
		}
		b.after(2 * time.Minute)
		if got := back(); got > time.Second {
			t.Errorf("after two minutes: %v", got)
		}
	})
}

// Passive failures respect max-ejected, for which draining comets do not count.
func TestOutliersByClients(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, hosts(4)...)
		b.run()
		f := b.fleet
		doubted := func(i int) (happens bool) {
			c := b.comet(fmt.Sprintf("c%d:80", i))
			f.update(func() {
				happens = f.mayEject(c, isDownOrSuspect)
				if happens {
					f.applyEvent(c, lifecycle.EventDoubt, lifecycle.CausePassive)
				}
			})
			return happens
		}
		for i, want := range []bool{true, true, false, false} {
			if got := doubted(i); got != want {
				t.Errorf("comet %d: %v, want %v", i, got, want)
			}
		}
		for i := range 2 {
			if err := f.Drain(fmt.Sprintf("http://c%d:80", i), MoveClients); err != nil {
				t.Fatal(err)
			}
		}
		if !doubted(2) || doubted(3) {
			t.Error("of two comets beside two that drain, one may be left out")
		}
	})
}

// A successful check clears the spared mark.
func TestSparedUntilItAnswers(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, hosts(4)...)
		b.reload(func(s *Settings) { s.PassiveFailures = 1 })
		b.run()
		b.silent("c0:80")
		b.silent("c1:80")
		b.until("c0:80", lifecycle.Down)
		b.until("c1:80", lifecycle.Down)
		synctest.Wait()
		b.freezes("c2:80") // the check that follows the failure must not answer yet
		b.fleet.ReportFault(b.comet("c2:80"), FaultReset, &RoutingKeys{IP: testIP(1)})
		if n := gathered(t, collector{b.fleet})[""]; n != 1 {
			t.Errorf("%v comets are spared", n)
		}
		b.answers("c2:80")
		b.want("c2:80", lifecycle.Healthy)
		b.after(5 * time.Second)
		if n := gathered(t, collector{b.fleet})[""]; n != 0 {
			t.Errorf("%v comets are spared still", n)
		}
	})
}
