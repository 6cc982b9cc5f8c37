package balancer

import (
	"bufio"
	"io"
	"net/http"
	"net/netip"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/ratelimit"
	"github.com/halleycomet/halley/bayeux"
	"github.com/valyala/fasthttp"
)

// still is a balancer whose paces stand still: while a test goes on nothing is saved up.
// Its requests may wait for as long as any may.
func still(t *testing.T, change func(*Config)) (*running, *fakeComet) {
	t.Helper()
	a := newFakeComet(t, "a", ok)
	cfg := patiently()
	cfg.Comets, cfg.Keys = []string{a.url()}, Keys{ClientID: true, IP: true}
	cfg.Limits.RetryMin, cfg.Limits.RetryMax = time.Minute, time.Minute
	change(&cfg)
	balancer, err := New(cfg, nil)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	balancer.admission = newAdmission(func() time.Time { return now })
	b := start(t, balancer)
	b.until("ready", b.Ready)
	b.loopsRun()
	return b, a
}

// lanesRun waits until whatever the event loops were told before is done.
func (r *running) loopsRun() {
	r.t.Helper()
	if r.fast == nil || runtime.GOOS != "linux" {
		return
	}
	for _, l := range r.fast.all {
		done := make(chan struct{})
		r.until("the loops run", func() bool { return l.events.Post(func() { close(done) }) })
		<-done
	}
}

// Who waits for a comet has had no turn yet: when one is back, clients begin at the pace,
// and other news of the comets lets nobody in before.
func TestTurnsBeginWithAComet(t *testing.T) {
	t.Parallel()
	b, a := still(t, func(cfg *Config) {
		cfg.HandshakeRate, cfg.HandshakeBurst, cfg.HandshakeWait = 1, 0, time.Minute
	})
	a.kill()
	b.untilState(a, lifecycle.Down)
	const clients = 7
	answered := make(chan struct{}, clients)
	for range clients {
		go func() { b.do(http.MethodPost, "/cometd", handshake); answered <- struct{}{} }()
	}
	b.until("all wait", func() bool { return b.waiting() == clients })
	if n := b.admission.waiting.Load(); n != 0 {
		t.Errorf("%d have a turn before there is a comet", n)
	}
	a.start(a.addr)
	<-answered
	b.until("the others wait for their turn", func() bool { return b.admission.waiting.Load() == clients-1 })
	b.fleet.Full(b.comet(a), 0) // that is news, and no more
	b.loopsRun()
	if b.waiting() == 0 {
		t.Error("all are let in at once")
	}
}

// For whom the pace has no turn is asked again when there is news of the comets.
func TestNewsMayBringATurn(t *testing.T) {
	b, a := still(t, func(cfg *Config) { cfg.HandshakeWait = time.Minute })
	next := func(turn time.Duration) {
		b.admission.mu.Lock()
		defer b.admission.mu.Unlock()
		b.admission.all = ratelimit.Limiter{}
		b.admission.all.Reserve(b.admission.now(), turn, 0, 0)
	}
	next(time.Hour)
	done := make(chan bool)
	go func() {
		rq := &request{conf: b.inForce(), ctx: &fasthttp.RequestCtx{}, waits: waiting{arrived: time.Now()}}
		rq.Kind, rq.Handshake, rq.IP = fleet.KindBayeux, true, clientIP(1)
		_, ok := b.admit(rq)
		done <- ok
	}()
	b.until("it waits", func() bool { return b.admission.waiting.Load() == 1 })
	next(0)
	b.fleet.Full(b.comet(a), 0) // that is news, and no more
	if !<-done {
		t.Error("it is refused")
	}
}

// An address that sends too much is told so, but for what its clients would only send again:
// that waits. Nothing of it takes room at the comet.
func TestPollsOfABusyAddressWait(t *testing.T) {
	t.Parallel()
	b, a := still(t, func(cfg *Config) { cfg.RequestsPerIP = 10 })
	for range 21 {
		if r := b.post(publish("1", "x")).one(t); r.failed() {
			t.Fatalf("%+v", r)
		}
	}
	if r := b.post(publish("1", "x")).one(t); r.Error != string(bayeux.ErrorTooMany) {
		t.Errorf("a publish: %+v", r)
	}
	if got := b.get("/page"); got.status != http.StatusTooManyRequests || got.header.Get("Retry-After") != "1" {
		t.Errorf("a page: %d, to come back after %s s", got.status, got.header.Get("Retry-After"))
	}
	if r := b.post(connect("1", "x")).one(t); r.failed() {
		t.Errorf("a poll: %+v", r)
	}
	b.until("no room is taken", func() bool { return backendOf(b.comet(a)).limits.conns.Load() == 0 })
}

// A request counts once for its address, however often it is looked at while it waits.
func TestWaitingCountsOnce(t *testing.T) {
	t.Parallel()
	b, a := still(t, func(cfg *Config) { cfg.RequestsPerIP = 10 })
	a.kill()
	b.untilState(a, lifecycle.Down)
	const clients = 5
	answers := make(chan *answer, clients)
	for range clients {
		go func() { got, _ := b.do(http.MethodPost, "/cometd", handshake); answers <- got }()
	}
	b.until("all wait", func() bool { return b.waiting() == clients })
	a.start(a.addr)
	for range clients {
		if got := <-answers; got == nil || got.one(t).failed() {
			t.Errorf("%+v", got)
		}
	}
	left := 0
	for ; left < 100; left++ {
		if _, ok := b.admission.request(&b.inForce().Config, netip.MustParseAddr("127.0.0.1"), 0); !ok {
			break
		}
	}
	if left != 21-clients {
		t.Errorf("%d more may come, not %d", left, 21-clients)
	}
}

// Only what the fast path has read as a whole, and nothing else, can wait there to be read once
// more: no request is lost or served twice.
func TestWhatWaitsElsewhere(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ before, ext string }{
		"behind another request":   {publish("p", "x"), ""},
		"longer than fast look at": {"", strings.Repeat("x", 20*maxFastBody)},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := quick()
			cfg.Limits.RetryMin, cfg.Limits.RetryMax = time.Minute, time.Minute
			b, a := nobody(t, cfg)
			before := a.requests()
			conn := b.connection()
			conn.SetDeadline(time.Now().Add(20 * time.Second))
			br, sent := bufio.NewReader(conn), rawRequest(`[{"id":"h","channel":"/meta/handshake","version":"1.0","ext":{"x":"`+c.ext+`"}}]`)
			if c.before != "" {
				sent = rawRequest(c.before) + sent
			}
			io.WriteString(conn, sent)
			b.until("it waits", func() bool { return b.waiting() == 1 })
			a.start(a.addr)
			if c.before != "" {
				if _, got := httpAnswer(t, br); !strings.Contains(got, "503::no_comet") {
					t.Errorf("the first: %s", got)
				}
			}
			if _, got := httpAnswer(t, br); !strings.Contains(got, `"id":"h"`) || !strings.Contains(got, `"successful":true`) {
				t.Errorf("answered %s", got)
			}
			if n := a.requests() - before; n != 1 {
				t.Errorf("the comet got %d requests", n)
			}
		})
	}
}
