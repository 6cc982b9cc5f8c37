package balancer

import (
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/upstream"
)

// What an attempt knows of its request and of its comet's dials counts when it judges a failure.
func TestAttemptJudges(t *testing.T) {
	a, other := newFakeComet(t, "a", ok), newFakeComet(t, "b", ok)
	b := run(t, quick(), gossipOf(a, other))
	begin := time.Now()
	attempt := func(change func(*request)) *attempt {
		rq := &request{conf: b.inForce(), idempotency: idempotent}
		rq.out.Wait = time.Hour
		change(rq)
		return &attempt{b: b.Balancer, rq: rq, Decision: fleet.Decision{Comet: b.comet(a)}}
	}
	type failure struct {
		stage upstream.Stage
		after time.Duration // since the first
	}
	redial := b.conf().Limits.Redial
	for name, c := range map[string]struct {
		request  func(*request)
		failures []failure
		want     verdict // after the last
	}{
		"it may be repeated":      {func(*request) {}, []failure{{upstream.Sent, 0}}, again},
		"its body is gone":        {func(rq *request) { rq.out.Spent = true }, []failure{{upstream.Sent, 0}}, unsure},
		"it asks for what waits":  {func(rq *request) { rq.called = true }, []failure{{upstream.Timeout, 0}}, moveOn},
		"no handshakes with TLS":  {func(*request) {}, []failure{{upstream.TLSTimeout, 0}, {upstream.TLSTimeout, redial}}, again},
		"another can take it":     {func(rq *request) { rq.Handshake = true }, []failure{{upstream.TLSTimeout, 0}, {upstream.TLSTimeout, redial}}, aside},
		"dials fail in two ways":  {func(rq *request) { rq.Handshake = true }, []failure{{upstream.DialTimeout, 0}, {upstream.TLSTimeout, redial}}, again},
		"a dial came about since": {func(*request) {}, []failure{{upstream.DialTimeout, 0}, {upstream.Sent, 0}, {upstream.DialTimeout, redial}}, again},
	} {
		t.Run(name, func(t *testing.T) {
			a := attempt(c.request)
			var got verdict
			for _, f := range c.failures {
				got = a.judge(&upstream.Failure{Stage: f.stage}, begin.Add(f.after))
			}
			if got != c.want {
				t.Errorf("%v, want %v", got, c.want)
			}
		})
	}
}

// Requests that wait are woken when their comet goes down, and polls when the balancer stops. One that begins to
// wait just then is not among them: it finds out by itself.
func TestAttemptIsPointless(t *testing.T) {
	a, other := newFakeComet(t, "a", ok), newFakeComet(t, "b", ok)
	b := run(t, quick(), gossipOf(a, other))
	publish := attempt{b: b.Balancer, rq: &request{}, Decision: fleet.Decision{Comet: b.comet(other)}}
	poll := attempt{b: b.Balancer, rq: &request{}, Decision: fleet.Decision{Comet: b.comet(other)}}
	poll.rq.out.Held = true
	lost := attempt{b: b.Balancer, rq: &request{}, Decision: fleet.Decision{Comet: b.comet(a)}}
	none := upstream.Stage(upstream.Stages)
	why := func(a *attempt) upstream.Stage {
		if fail := a.pointless(); fail != nil {
			return fail.Stage
		}
		return none
	}
	if why(&publish) != none || why(&poll) != none || why(&lost) != none {
		t.Errorf("at first: %v, %v, %v", why(&publish), why(&poll), why(&lost))
	}
	a.kill() // or the next check would bring it back
	b.fleet.Refused(b.comet(a))
	if got := why(&lost); got != upstream.Down {
		t.Errorf("the comet is down: %v", got)
	}
	b.stop()
	if why(&publish) != none || why(&poll) != upstream.Released {
		t.Errorf("the balancer stops: %v for a publish, %v for a poll", why(&publish), why(&poll))
	}
}

// A poll whose client has left is not sent: what waits for the client stays with the comet. A message is sent all the same.
func TestAttemptForNobody(t *testing.T) {
	a := newFakeComet(t, "a", ok)
	b := run(t, quick(), gossipOf(a))
	left := make(chan struct{})
	close(left)
	for _, held := range []bool{true, false} {
		rq := &request{conf: b.inForce()}
		rq.out = upstream.Request{
			Head: []byte("POST /cometd HTTP/1.1\r\nHost: h\r\nContent-Length: 0\r\n\r\n"), Wait: time.Minute, Held: held,
			Watcher: &upstream.Watcher{Gone: left},
		}
		one := attempt{b: b.Balancer, rq: rq, Decision: fleet.Decision{Comet: b.comet(a)}}
		if _, _, fail := one.send(true); fail == nil || fail.Stage != upstream.ClientGone {
			t.Errorf("held %v: %v", held, fail)
		}
		if held && a.requests() != 0 {
			t.Error("the poll was sent")
		}
	}
	b.until("the message has come", func() bool { return a.requests() == 1 })
}

// While a comet cannot be dialled, a poll ends when its client leaves, and the comet is not dialled for it any more.
func TestClientLeavesBetweenDials(t *testing.T) {
	t.Parallel()
	a := newFakeComet(t, "a", ok)
	cfg := quick()
	cfg.CheckInterval = time.Hour
	cfg.Limits.Redial = time.Hour
	b := run(t, cfg, gossipOf(a))
	var dials atomic.Int32
	backendOf(b.comet(a)).up.Seen.Store(nil) // or the fast path dials, which has no dial to replace
	backendOf(b.comet(a)).up.Dial = func(upstream.Origin, time.Duration) (upstream.Opened, error) {
		dials.Add(1)
		return upstream.Opened{}, &net.OpError{Op: "dial", Err: timeoutError{}}
	}
	conn := b.connection()
	postRaw(t, conn, connect("1", a.clientID()))
	b.until("it is dialled again", func() bool { return dials.Load() > 1 })
	conn.Close()
	b.until("the client has left", func() bool { return count(t, b.metrics.hangups) == 1 })
	if b.until("its connection has ended", func() bool { return b.clients.len() == 0 }); a.requests() != 0 {
		t.Error("the poll was sent")
	}
}
