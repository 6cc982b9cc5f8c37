//go:build e2e

package chaos

import (
	"fmt"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/crowd/chaos"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Every server goes through the same: nothing, and then faults.
func TestServers(t *testing.T) {
	for _, b := range brands {
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			if b.name != "Faye" {
				proc.Repeats(t, "the test with Faye")
			}
			s := b.start(t, anywhere)
			t.Run("nothing happens", func(t *testing.T) { nothing(t, b, s, s.url) })
			t.Run("nothing happens behind a balancer", func(t *testing.T) {
				nothing(t, b, s, "http://"+balance(t, b, testenv.Addr(t), s).Listen)
			})
			t.Run("the balancer is killed", func(t *testing.T) { balancerKilled(t, b, s) })
			again := func() server { return b.start(t, address(t, s.url)) }
			t.Run("the server is killed", func(t *testing.T) { s = killed(t, b, s, again) })
			left := b.start(t, anywhere)
			t.Run("one of two servers is killed", func(t *testing.T) { oneKilled(t, b, s, left) })
		})
	}
}

// balancerKilled has a balancer killed, which starts anew where it was: everybody is back with the session that he had.
func balancerKilled(t *testing.T, b brand, s server) {
	t.Helper()
	front, before := balance(t, b, testenv.Addr(t), s), s.count()
	kill := fmt.Sprintf("kill -9 %d", front.PID())
	r := beginFault(t, "http://"+front.Listen+b.path, b.transport, kill)
	front.Wait(patience)
	balance(t, b, front.Listen, s)
	f := fault(t, r.report(t), kill)
	if f.Hit != clients || f.Resumed != clients || f.Handshakes != 0 {
		t.Errorf("%d clients lost their connection, %d came back with their session, and there were %d handshakes", f.Hit, f.Resumed, f.Handshakes)
	}
	if made := s.count() - before; s.made != nil && made != sessions {
		t.Errorf("the server has made %d sessions, want %d", made, sessions)
	}
}

// killed has a server killed, which starts anew where it was: everybody is back, by one handshake each.
func killed(t *testing.T, b brand, s server, again func() server) server {
	t.Helper()
	kill := fmt.Sprintf("kill -9 %d", s.PID())
	r := beginFault(t, s.url+b.path, b.transport, kill)
	s.Wait(patience)
	s = again()
	f := fault(t, r.report(t), kill)
	if f.Hit != clients || f.Back.Count != clients || f.Resumed != 0 {
		t.Errorf("%d clients lost their connection, and came back %d times, %d with their session", f.Hit, f.Back.Count, f.Resumed)
	}
	if f.Back.P50 < 1000 {
		t.Errorf("half of them were back after %.0f ms, and CometD's client waits for a second", f.Back.P50)
	}
	if f.Handshakes != sessions || (s.made != nil && s.made() != sessions) {
		t.Errorf("%d handshakes are reported for %d sessions, and the server has made %d", f.Handshakes, sessions, s.count())
	}
	return s
}

// oneKilled has one of two servers killed, which know nothing of each other: its clients go over to the other.
func oneKilled(t *testing.T, b brand, s, left server) {
	t.Helper()
	// The fault waits until is known how many sessions each server has.
	kill, now := killing(t, s.Process)
	front := balance(t, b, testenv.Addr(t), s, left)
	r := beginFault(t, "http://"+front.Listen+b.path, b.transport, kill)
	r.entered(t)
	stay := left.count()
	now()
	f := fault(t, r.report(t), kill)
	if f.Hit == 0 || f.Hit == clients || f.Back.Count != int64(f.Hit) || f.Resumed != 0 {
		t.Errorf("%d clients lost their connection, and came back %d times, %d with their session", f.Hit, f.Back.Count, f.Resumed)
	}
	if f.Handshakes < f.Hit || f.Handshakes > f.Hit+publishers {
		t.Errorf("%d handshakes by %d clients and up to %d publishers", f.Handshakes, f.Hit, publishers)
	}
	if left.made != nil && (left.made() != sessions || f.Handshakes != sessions-stay) {
		t.Errorf("%d handshakes are reported; the server that is left had %d sessions, and has made %d", f.Handshakes, stay, left.count())
	}
}

// fault is the only one of a run, after which everybody is back and every message is accounted for.
func fault(t *testing.T, r *chaos.Report, what string) chaos.Outcome {
	t.Helper()
	if len(r.Faults) != 1 || r.Faults[0].What != what || r.Faults[0].Error != "" || r.Connected != clients {
		t.Fatalf("%d clients, faults %+v", r.Connected, r.Faults)
	}
	o := r.Total
	if taken := o.Published - o.Refused - o.Unknown; o.Published != published || o.Delivered+o.Missed != int64(taken*clients/rooms) {
		t.Errorf("of %d messages %d were taken, %d deliveries and %d missed", o.Published, taken, o.Delivered, o.Missed)
	}
	if o.Away != 0 || o.Doubled != 0 || r.Before.Hit != 0 || r.Stray != 0 || r.Contradicted != 0 {
		t.Errorf("%d away, %d doubled, %d hit before, %d stray, %d contradicted", o.Away, o.Doubled, r.Before.Hit, r.Stray, r.Contradicted)
	}
	return r.Faults[0].Outcome
}
