//go:build e2e && bounds && full

package moves

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A comet is killed under a few clients, again and again: 99 of 100 have a message from another one soon, over the
// socket that they had.
func TestKilledUnderFewBound(t *testing.T) {
	const (
		clients = 9
		row     = 4  // kills, one after the other, after which all is well
		most    = 15 // if the machine is busy: chance goes away with more of them, and a fault does not
	)
	limit := testenv.Bound(100 * time.Millisecond)
	s := open(t, 3)
	for _, m := range s.comets {
		s.speak(m, 30*time.Millisecond, 0)
	}
	h := peer.StartHost(t, peer.JavaScript(), "")
	var rounds [][]back
	for kills := 1; ; kills++ {
		// New ones each time: a socket is moved three times a minute at most.
		all := s.enter(h, peer.JavaScript(), clients)
		hit := fullest(all)
		dead := s.owner(hit[0])
		before, connections := marks(all), s.door.Accepted()
		killed := time.Now()
		s.comets[dead].Kill()
		rounds = append(rounds, s.kept(hit, before, killed))
		if n := s.door.Accepted() - connections; n > 0 {
			t.Errorf("%d clients of the dead comet have made %d new connections", len(hit), n)
		}
		times := slices.Concat(rounds[max(0, kills-row):]...)
		slices.SortFunc(times, func(a, b back) int { return cmp.Compare(a.took, b.took) })
		half, p99 := times[len(times)/2], times[(len(times)*99-1)/100]
		t.Logf("of %d clients half were served again after %v, 99 %% after %v", len(times), half.took, p99.took)
		switch {
		case t.Failed() || (p99.took <= limit && kills >= row):
			return
		case kills == most:
			t.Fatalf("99 %% of %d clients were served again after %v, want %v:%s\nhalf of them after %v:%s",
				len(times), p99.took, limit, p99.story, half.took, half.story)
		}
		for _, c := range all {
			c.Disconnect()
		}
		s.again(dead)
		s.speak(s.comets[dead], 30*time.Millisecond, 0)
	}
}

// kill kills a comet once it is told to.
type kill struct {
	comet *cloud.Comet
	ready chan struct{} // closed when all clients are there
	now   chan struct{}
	done  chan time.Time
}

func (k kill) String() string { return "kill " + k.comet.Name }

func (k kill) Do(ctx context.Context, begun func(string)) error {
	close(k.ready)
	select {
	case <-k.now:
	case <-ctx.Done():
		return ctx.Err()
	}
	begun(k.String())
	at := time.Now()
	k.comet.Kill()
	k.done <- at
	return nil
}

// A comet with hundreds of clients is killed: they come to the others as fast as these may have handshakes, and no
// faster.
func TestKilledUnderManyBound(t *testing.T) {
	const rate = 250 // handshakes a second for each comet
	lost := testenv.Clients(500)
	s := open(t, 1, "--handshake-rate", fmt.Sprint(rate), "--slow-start", "0") // the other comets are new
	k := kill{comet: s.comets[0], ready: make(chan struct{}), now: make(chan struct{}), done: make(chan time.Time, 1)}
	end, report := s.crowd(lost, k)
	select {
	case <-k.ready:
	case r := <-report:
		t.Fatalf("%d of %d clients came in: %v", r.Connected, lost, r.Troubles)
	}
	s.add(2)
	s.covered()
	left := s.comets[1:]
	var had []float64
	for _, m := range left {
		had = append(had, m.Handshakes())
	}
	close(k.now)
	killed := <-k.done
	hurried := map[string]string{}
	proc.Until(t, proc.Patience, "all have a session again", func() error {
		sum := 0.0
		for i, m := range left {
			n := m.Handshakes() - had[i]
			sum += n
			// What may be saved up is a quarter of a second's worth.
			if most := 1.1 * rate * (time.Since(killed).Seconds() + 0.25); n > most {
				hurried[m.Name] = fmt.Sprintf("%v handshakes within %v, want %.0f at most", n, time.Since(killed), most)
			}
		}
		if sum < float64(lost+publishers) {
			return fmt.Errorf("%v handshakes", sum)
		}
		return nil
	})
	if len(hurried) > 0 {
		t.Errorf("more handshakes than admitted: %v", hurried)
	}
	end()
	r := <-report
	o := r.Total
	if o.Hit < lost || o.Away > 0 || o.Doubled > 0 || r.OvertakenInSession > 0 || r.Stray > 0 {
		t.Errorf("of %d clients %d were hit and %d stayed away; %d messages came twice, %d out of order, %d to others",
			lost, o.Hit, o.Away, o.Doubled, r.OvertakenInSession, r.Stray)
	}
	limit := testenv.Bound(time.Duration(lost)*time.Second/(rate*2) + 200*time.Millisecond)
	p99 := time.Duration(o.Back.P99 * float64(time.Millisecond))
	t.Logf("of %d clients half were back after %.0f ms, 99 %% after %v", o.Hit, o.Back.P50, p99)
	if p99 > limit {
		t.Errorf("99 %% of the clients were back after %v, want %v", p99, limit)
	}
	s.unclosed(r)
}
