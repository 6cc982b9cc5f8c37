package fleet

import (
	"errors"
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// A comet that falls silent is down after two checks that time out, is then asked
// more often, and is back at once when it answers again.
func TestSilentComet(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, "http://a", "http://b")
		b.run()
		b.want("a:80", lifecycle.Healthy)
		b.silent("a:80")
		began := time.Now()
		b.until("a:80", lifecycle.Down)
		// The pause between two checks, two timeouts, and the short pause between them.
		if took := time.Since(began); took > 6*time.Second || took < 4*time.Second {
			t.Errorf("noticed after %v", took)
		}
		b.want("b:80", lifecycle.Healthy)
		if b.comet("a:80").why != lifecycle.CauseChecksFailed {
			t.Errorf("reason %q", b.comet("a:80").why)
		}
		b.answers("a:80")
		began = time.Now()
		b.until("a:80", lifecycle.Healthy)
		if took := time.Since(began); took > 2300*time.Millisecond { // a check under way, and a pause
			t.Errorf("back after %v", took)
		}
	})
}

// After a single failed check, new sessions go elsewhere and existing ones are unaffected.
func TestHiccup(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, "http://a", "http://b")
		b.run()
		a := b.comet("a:80")
		b.fails("a:80", errors.New("500"))
		for n := b.asked("a:80"); b.asked("a:80") == n; {
			b.after(10 * time.Millisecond)
		}
		b.want("a:80", lifecycle.Suspect)
		if a.why != lifecycle.CauseCheck {
			t.Errorf("reason %q", a.why)
		}
		cookie := sticky.NewCookie(a.NameTag)
		for n := range 50 {
			if d := b.fleet.Route(&RoutingKeys{Handshake: true, IP: testIP(n), Cookie: cookie}); d.Comet == a {
				t.Fatal("a new session on a comet under suspicion")
			}
		}
		if d := b.fleet.Route(&RoutingKeys{Cookie: cookie}); d.Comet != a {
			t.Errorf("its session: %+v", d)
		}
		if d := b.fleet.Route(&RoutingKeys{Upgrade: true, Cookie: cookie}); d.Comet != a {
			t.Errorf("a WebSocket of its session: %+v", d)
		}
		b.answers("a:80")
		b.after(5 * time.Second)
		b.want("a:80", lifecycle.Healthy)
		if n := len(b.downs); n != 0 {
			t.Errorf("%d times down", n)
		}
	})
}

// A refused dial marks a comet down at once and wakes its waiters. It is healthy again soon after it listens.
func TestRefused(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, "http://a", "http://b")
		b.run()
		a := b.comet("a:80")
		a.Load.Busy.Add(2000)
		b.refuses("a:80")
		changed := b.fleet.Changed()
		b.fleet.ReportRefused(a)
		select {
		case <-changed:
		default:
			t.Error("nobody was woken")
		}
		if !a.Is(lifecycle.Down) || a.why != lifecycle.CauseRefused {
			t.Errorf("%s, %q", a.State(), a.why)
		}
		if len(b.downs) != 1 || b.downs[0] != a {
			t.Errorf("closed the tunnels of %v", b.downs)
		}
		b.fleet.ReportRefused(a)
		b.fleet.ReportUnreachable(a, errors.New("late"))
		if len(b.downs) != 1 {
			t.Error("down twice")
		}
		b.answers("a:80")
		began := time.Now()
		b.until("a:80", lifecycle.Healthy)
		if took := time.Since(began); took > 300*time.Millisecond {
			t.Errorf("back after %v", took)
		}
		if b.comet("a:80") != a {
			t.Error("another comet")
		}
	})
}

// A comet that could not be dialled for long enough is only suspect.
func TestUnreachable(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, "http://a")
		b.run()
		a := b.comet("a:80")
		b.silent("a:80")
		b.fleet.ReportUnreachable(a, errors.New("i/o timeout"))
		if !a.Is(lifecycle.Suspect) || a.why != lifecycle.CauseUnreachable || len(b.downs) != 0 {
			t.Errorf("%s, %q", a.State(), a.why)
		}
	})
}

// A check that began before the refusal and succeeds after it proves nothing.
func TestLateSuccess(t *testing.T) {
	b := newBench(t, nil, "http://a")
	var a *Comet
	list, _ := b.fleet.finder.List()
	b.fleet.update(func() { a = b.fleet.applyList(list)[0] })
	b.applyCheck(a, time.Now(), healthcheck.OK, "", nil)
	began := time.Now()
	b.fleet.ReportRefused(a)
	b.applyCheck(a, began.Add(-time.Millisecond), healthcheck.OK, "", nil)
	if !a.Is(lifecycle.Down) {
		t.Error(a.State())
	}
	b.applyCheck(a, time.Now().Add(time.Millisecond), healthcheck.OK, "", nil)
	if !a.Is(lifecycle.Healthy) {
		t.Error(a.State())
	}
}

// The status says what is wrong now, whatever brought the comet down.
func TestStatusSaysWhatCheckFailed(t *testing.T) {
	b := newBench(t, nil, "http://a")
	var a *Comet
	list, _ := b.fleet.finder.List()
	b.fleet.update(func() { a = b.fleet.applyList(list)[0] })
	for _, c := range []struct {
		result healthcheck.Result
		err    error
		want   string
	}{
		{healthcheck.Refused, fmt.Errorf("check: %w", &url.Error{Op: "Post", URL: "http://a/cometd", Err: errors.New("dial tcp: connection refused")}), "dial tcp: connection refused"},
		{healthcheck.Failed, errors.New("check: HTTP status 501"), "HTTP status 501"},
		{healthcheck.OK, nil, ""},
	} {
		b.applyCheck(a, time.Now(), c.result, "", c.err)
		if got := b.fleet.Status()[0].CheckError; got != c.want {
			t.Errorf("after %v the status says %q, not %q", c.err, got, c.want)
		}
	}
}

// An answer of a comet that is down has it checked now.
func TestAnsweredWhileDown(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, "http://a")
		b.settings.Load().RecheckInterval = time.Hour // nothing runs yet
		b.run()
		a := b.comet("a:80")
		b.refuses("a:80")
		b.fleet.ReportRefused(a)
		b.after(time.Minute)
		b.answers("a:80")
		b.after(time.Minute)
		b.want("a:80", lifecycle.Down)
		b.fleet.ReportAnswer(a)
		b.after(time.Millisecond)
		b.want("a:80", lifecycle.Healthy)
	})
}

// Checks do not fall into step.
func TestJitter(t *testing.T) {
	least, most := jitter(time.Second), jitter(time.Second)
	for range 1000 {
		d := jitter(time.Second)
		least, most = min(least, d), max(most, d)
	}
	if least < 900*time.Millisecond || most > 1100*time.Millisecond || most-least < 100*time.Millisecond {
		t.Errorf("intervals of 1 s are from %v to %v", least, most)
	}
}

// Slow start applies to a comet that was down, but not to one that was only suspect.
func TestSlowStartAfterSuspicion(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, "http://a", "http://b")
		b.run()
		c := b.comet("a:80")
		c.slowStartAt.Store(0)
		happens := func(e lifecycle.Event) {
			b.fleet.update(func() { b.fleet.applyEvent(c, e, lifecycle.CauseCheck) })
		}
		happens(lifecycle.EventDoubt)
		happens(lifecycle.EventAnswers)
		if c.slowStartAt.Load() != 0 {
			t.Error("after a doubt it starts slowly")
		}
		happens(lifecycle.EventFails)
		happens(lifecycle.EventProbation)
		happens(lifecycle.EventAnswers)
		if c.slowStartAt.Load() == 0 {
			t.Error("after it was down it does not start slowly")
		}
	})
}

// Checks tell the tag of a listed comet, which here has two addresses.
func TestTagOfAListedComet(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, "http://a:80", "http://b:80")
		b.run()
		first, second := b.comet("a:80"), b.comet("b:80")
		starts := func() (clientID string) {
			tag := sticky.NewTag()
			b.applyCheck(first, time.Now(), healthcheck.OK, tag, nil)
			b.applyCheck(second, time.Now(), healthcheck.OK, tag, nil)
			return sticky.NewClientID(tag)
		}
		want := func(when, clientID string, c *Comet) {
			t.Helper()
			if b.fleet.Owner(clientID) != c {
				t.Errorf("%s: wrong owner", when)
			}
		}
		old := starts()
		want("at first", old, first)
		id := starts()
		want("after a restart", id, first)
		want("a session from before the restart", old, nil)
		if err := b.fleet.Drain(first.Name, MoveClients); err != nil {
			t.Fatal(err)
		}
		want("one address drains", id, second)
		b.refuses("b:80")
		b.fleet.ReportRefused(second)
		want("the other is down", id, first)
	})
}
