package balancer

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fasthttp/websocket"
	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/limit"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const handshakeMessage = `[{"id":"1","channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["long-polling"]}]`

// wasAdmitted reports whether the first reply is successful. Otherwise it must be a rate-limit refusal, in which only a
// handshake gets advice.
func wasAdmitted(t *testing.T, body string) bool {
	t.Helper()
	var replies []parsedReply
	if err := json.Unmarshal([]byte(body), &replies); err != nil || len(replies) == 0 {
		t.Fatalf("%q: %v", body, err)
	}
	r := replies[0]
	if !r.failed() {
		return true
	}
	if r.ID == "" || r.Error != string(bayeux.ErrorTooMany) || r.advises("handshake") != (r.Channel == "/meta/handshake") {
		t.Errorf("the answer is %s", body)
	}
	return false
}

// startWithFrozenRates is like startWithComets, but stops the clock of the rate limits.
func startWithFrozenRates(t *testing.T, cfg Config, c *fakeComet) *testBalancer {
	t.Helper()
	cfg.Comets = []string{c.url()}
	b, err := New(cfg, nil)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	b.admission = newAdmission(func() time.Time { return now })
	r := startBalancer(t, b)
	r.until("ready", b.Ready)
	r.syncLoops()
	return r
}

// Simultaneous handshakes reach the comet at the configured rate, over HTTP and WebSocket. Clients that are refused
// after waiting retry.
func TestHandshakesReachTheCometAtThePace(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		var mu sync.Mutex
		var came []time.Time
		a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			came = append(came, time.Now())
			mu.Unlock()
			answerOK(w, r)
		})
		cfg := quickConfig()
		cfg.HandshakeRate, cfg.HandshakeBurst, cfg.HandshakeWait = 100, 0, 300*time.Millisecond
		b := startWithComets(t, cfg, a)
		const clients = 150
		began := time.Now()
		var wg sync.WaitGroup
		for range clients {
			wg.Go(func() {
				for {
					r, err := b.do("POST", "/cometd", handshakeMessage)
					if err != nil || r.status != 200 {
						t.Errorf("%v, %+v", err, r)
						return
					}
					if wasAdmitted(t, r.body) {
						return
					}
				}
			})
		}
		wg.Wait()
		if took := time.Since(began); took < (clients-10)*time.Second/100 {
			t.Errorf("%d handshakes in %v at 100 a second", clients, took)
		}
		mu.Lock()
		defer mu.Unlock()
		if len(came) != clients {
			t.Errorf("%d handshakes of %d clients", len(came), clients)
		}
		for i := range came {
			n := 0
			for _, at := range came[i:] {
				if at.Sub(came[i]) < 500*time.Millisecond {
					n++
				}
			}
			if n > 50+70 { // those that were late on a busy machine; without a pace it is all of them
				t.Fatalf("%d in half a second", n)
			}
		}
	})
}

// A handshake that would wait too long is refused without reaching the comet. Each message gets a reply, in JSON or
// JSONP; an upgrade is accepted, answered and closed with 1013.
func TestHandshakeOverTheRateIsRefused(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newFakeComet(t, "a", answerOK)
		cfg := quickConfig()
		cfg.HandshakeRate, cfg.HandshakeBurst, cfg.HandshakeWait = 1, 0, 0
		b := startWithFrozenRates(t, cfg, a)
		if r := b.post(handshakeMessage); !strings.Contains(r.body, `"successful":true`) {
			t.Fatalf("the first: %+v", r)
		}
		before := a.requests()
		r := b.post(`[{"id":"1","channel":"/meta/handshake","version":"1.0"},{"id":"2","channel":"/x","data":1}]`)
		if n := strings.Count(r.body, string(bayeux.ErrorTooMany)); r.status != 200 || n != 2 || !strings.Contains(r.body, `"id":"2"`) {
			t.Errorf("a batch: %+v", r)
		}
		if wasAdmitted(t, r.body) {
			t.Error("it is let in")
		}
		r = b.get("/cometd?jsonp=cb&message=" + url.QueryEscape(handshakeMessage))
		if r.status != 200 || !strings.HasPrefix(strings.TrimPrefix(r.body, "/**/"), "cb(") || !strings.Contains(r.body, string(bayeux.ErrorTooMany)) {
			t.Errorf("JSONP: %+v", r)
		}
		conn := b.dial("/cometd")
		defer conn.Close()
		if err := conn.WriteMessage(websocket.TextMessage, []byte(handshakeMessage)); err != nil {
			t.Fatal(err)
		}
		_, frame, err := conn.ReadMessage()
		if err != nil {
			t.Fatal(err)
		}
		if wasAdmitted(t, string(frame)) {
			t.Errorf("WebSocket: %s", frame)
		}
		if _, _, err := conn.ReadMessage(); !websocket.IsCloseError(err, 1013) {
			t.Errorf("WebSocket: closed with %v", err)
		}
		if n := a.requests(); n != before {
			t.Errorf("%d requests reached the comet", n-before)
		}
		// Other requests are not limited.
		for range 20 {
			if r := b.post(`[{"id":"1","channel":"/x","data":1}]`); !strings.Contains(r.body, `"successful":true`) {
				t.Fatalf("a publish: %+v", r)
			}
		}
		if n := b.scrape("answered_total", "reason=handshake_rate"); n != 3 {
			t.Errorf("%v are counted", n)
		}
	})
}

// One address that sends too much is told so in Bayeux, elsewhere with 429 and
// Retry-After; behind a trusted proxy the forwarded address counts.
func TestTooManyRequestsOfAnAddress(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newFakeComet(t, "a", answerOK)
		cfg := quickConfig()
		cfg.RequestsPerIP, cfg.TrustedProxies = 5, []string{"127.0.0.1"}
		b := startWithFrozenRates(t, cfg, a)
		from := func(ip string) string { return "X-Forwarded-For: " + ip }
		const publish = `[{"id":"1","channel":"/x","data":1}]`
		in := 0
		var last *httpResult
		for range 30 {
			last = b.post(publish, from("10.0.0.1"))
			if strings.Contains(last.body, `"successful":true`) {
				in++
			}
		}
		if in != 11 { // what is saved up in 2 s, and the one that is due
			t.Errorf("%d of 30 at once", in)
		}
		if last.status != 200 || wasAdmitted(t, last.body) {
			t.Errorf("the last: %+v", last)
		}
		r := b.get("/page", from("10.0.0.1"))
		if r.status != http.StatusTooManyRequests || r.header.Get("Retry-After") == "" {
			t.Errorf("a page: %+v", r)
		}
		if r := b.post(publish, from("10.0.0.2")); !strings.Contains(r.body, `"successful":true`) {
			t.Errorf("another address: %+v", r)
		}
	})
}

// Nine thousand clients reconnect at once, and retry immediately when refused. Admissions never exceed the rate, no
// wait exceeds its limit, and all clients are admitted in the time that the rate requires.
func TestAdmissionOfNineThousandClients(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		const clients, rate, accepting = 9000, 200, 3
		conf := DefaultConfig()
		conf.HandshakeRate = rate
		a := newAdmission(time.Now)
		began := time.Now()
		var mu sync.Mutex
		var in []time.Duration
		var away int
		var wg sync.WaitGroup
		for i := range clients {
			wg.Go(func() {
				ip := netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)})
				for {
					maxDelay := conf.HandshakeWait + conf.Limits.RetryMin + rand.N(conf.Limits.RetryMax-conf.Limits.RetryMin)
					if turn := a.reserveHandshake(&conf, ip, accepting, maxDelay); turn.refusal == "" {
						if turn.after > maxDelay {
							t.Errorf("waits for %v", turn.after)
						}
						time.Sleep(turn.after)
						mu.Lock()
						in = append(in, time.Since(began))
						mu.Unlock()
						return
					}
					mu.Lock()
					away++
					mu.Unlock()
					time.Sleep(maxDelay)
				}
			})
		}
		wg.Wait()
		ideal := time.Duration(clients/(rate*accepting)) * time.Second
		seconds := make([]int, 2+int(ideal/time.Second)*2)
		for _, d := range in {
			seconds[int(d/time.Second)]++
		}
		burst := int(conf.HandshakeBurst.Seconds()*rate*accepting) + 1
		for second, n := range seconds {
			if n > rate*accepting+burst {
				t.Errorf("in second %d %d are let in, more than %d", second, n, rate*accepting+burst)
			}
		}
		took := time.Since(began)
		if took < ideal-time.Second || took > ideal*11/10+time.Second {
			t.Errorf("it took %v, ideal is %v", took, ideal)
		}
		if away > clients*int(ideal/(4*time.Second)) { // none more often than every 4 s
			t.Errorf("they were refused %d times", away)
		}
		t.Logf("%d in after %v, refused %d times, by second %v", len(in), took, away, seconds)
	})
}

// Each network has its own handshake rate, which does not affect other networks.
func TestHandshakeRateOfANetwork(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		conf := DefaultConfig()
		conf.HandshakeRatePrefix, conf.Routing.IPPrefix4 = 10, 24
		a := newAdmission(time.Now)
		in := func(ip string) bool {
			why := a.reserveHandshake(&conf, netip.MustParseAddr(ip), 1, 0).refusal
			if why != "" && why != reasonHandshakePrefix {
				t.Fatal(why)
			}
			return why == ""
		}
		n := 0
		for i := range 100 {
			if in(fmt.Sprintf("10.1.1.%d", i)) {
				n++
			}
		}
		if n != 11 { // a second's worth at once, and the one that is due
			t.Errorf("%d of one network are let in", n)
		}
		if turn := a.reserveHandshake(&conf, netip.MustParseAddr("10.1.1.100"), 1, time.Minute); turn != (handshakeTurn{after: time.Second / 10}) {
			t.Errorf("who has patience gets %+v", turn)
		}
		if !in("10.1.2.1") || !in("2001:db8::1") {
			t.Error("others pay for it")
		}
		time.Sleep(time.Second)
		if !in("10.1.1.200") {
			t.Error("it is never let in again")
		}
	})
}

// An address over its request rate is told when to retry.
func TestRequestsPerIP(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		conf := DefaultConfig()
		a := newAdmission(time.Now)
		ip := netip.MustParseAddr("10.1.1.1")
		for range 1000 {
			if _, ok := a.reserveRequest(&conf, ip, 0); !ok {
				t.Fatal("without a limit it is sent away")
			}
		}
		conf.RequestsPerIP = 20
		n := 0
		for range 100 {
			if after, ok := a.reserveRequest(&conf, ip, 0); ok {
				n++
			} else if after <= 0 || after > 5*time.Second {
				t.Errorf("to come back after %v", after)
			}
		}
		if n != 41 {
			t.Errorf("%d at once", n)
		}
		time.Sleep(10 * time.Second)
		if _, ok := a.reserveRequest(&conf, ip, 0); !ok {
			t.Error("it never may again")
		}
		n = 0
		for i := range 100 { // one host, with a new address for each
			if _, ok := a.reserveRequest(&conf, netip.MustParseAddr(fmt.Sprintf("2001:db8::%x", i)), 0); ok {
				n++
			}
		}
		if n != 41 {
			t.Errorf("%d at once of one network", n)
		}
		if _, ok := a.reserveRequest(&conf, netip.MustParseAddr("2001:db8:0:1::1"), 0); !ok {
			t.Error("another network pays for it")
		}
	})
}

// A handshake passes the rate limit once, however often it is resent. Waiting handshakes are counted, and admitted when
// the balancer stops.
func TestAdmittedOnce(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		cfg := quickConfig()
		cfg.HandshakeRate, cfg.HandshakeBurst, cfg.HandshakeWait = 1, 0, 0
		var b *testBalancer
		begins := func() *request {
			rq := &request{conf: b.snapshot(), ctx: &fasthttp.RequestCtx{}, wait: waitState{arrived: time.Now()}}
			rq.Kind, rq.Handshake, rq.IP = fleet.KindBayeux, true, clientIP(1)
			return rq
		}
		a := newFakeComet(t, "a", answerOK)
		b = startWithComets(t, cfg, a)
		first := begins()
		for range 3 {
			if why, ok := b.admitNewSession(first); !ok {
				t.Fatal(why)
			}
		}
		if _, ok := b.admitNewSession(begins()); ok {
			t.Error("another is let through at once")
		}
		cfg.HandshakeWait = time.Minute
		b = startWithComets(t, cfg, a)
		b.admitNewSession(begins())
		const waiters = 30
		done := make(chan bool)
		for range waiters {
			go func() { _, ok := b.admitNewSession(begins()); done <- ok }()
		}
		b.until("all wait", func() bool { return b.admission.waiting.Load() == waiters })
		began := time.Now()
		go b.stop()
		for range waiters {
			if !<-done {
				t.Error("sent away")
			}
		}
		if n, took := b.admission.waiting.Load(), time.Since(began); n != 0 || took > 10*time.Second {
			t.Errorf("%d still wait, after %v", n, took)
		}
	})
}

// startWithSlowRates starts a balancer whose rate limits do not refill, and whose requests wait as long as possible.
func startWithSlowRates(t *testing.T, change func(*Config)) (*testBalancer, *fakeComet) {
	t.Helper()
	a := newFakeComet(t, "a", answerOK)
	cfg := longWaitConfig()
	cfg.Comets, cfg.Keys = []string{a.url()}, Keys{ClientID: true, IP: true}
	cfg.Limits.RetryMin, cfg.Limits.RetryMax = time.Minute, time.Minute
	change(&cfg)
	balancer, err := New(cfg, nil)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	balancer.admission = newAdmission(func() time.Time { return now })
	b := startBalancer(t, balancer)
	b.until("ready", b.Ready)
	b.syncLoops()
	return b, a
}

// Handshakes that wait for a comet are rate-limited from the moment it returns. Other fleet changes admit none of them.
func TestTurnsBeginWithAComet(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, a := startWithSlowRates(t, func(cfg *Config) {
			cfg.HandshakeRate, cfg.HandshakeBurst, cfg.HandshakeWait = 1, 0, time.Minute
		})
		a.kill()
		b.untilState(a, lifecycle.Down)
		const clients = 7
		answered := make(chan struct{}, clients)
		for range clients {
			go func() { b.do(http.MethodPost, "/cometd", handshakeBody); answered <- struct{}{} }()
		}
		b.until("all wait", func() bool { return b.numWaiting() == clients })
		if n := b.admission.waiting.Load(); n != 0 {
			t.Errorf("%d have a turn before there is a comet", n)
		}
		a.start(a.addr)
		<-answered
		b.until("the others wait for their turn", func() bool { return b.admission.waiting.Load() == clients-1 })
		b.fleet.ReportFull(b.comet(a), 0) // an irrelevant fleet change
		b.syncLoops()
		if b.numWaiting() == 0 {
			t.Error("all are let in at once")
		}
	})
}

// A handshake that got no turn tries again when the fleet changes.
func TestFleetChangeRetriesAdmission(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b, a := startWithSlowRates(t, func(cfg *Config) { cfg.HandshakeWait = time.Minute })
		next := func(turn time.Duration) {
			b.admission.mu.Lock()
			defer b.admission.mu.Unlock()
			b.admission.handshakes = limit.Rate{}
			b.admission.handshakes.Reserve(b.admission.now(), turn, 0, 0)
		}
		next(time.Hour)
		done := make(chan bool)
		go func() {
			rq := &request{conf: b.snapshot(), ctx: &fasthttp.RequestCtx{}, wait: waitState{arrived: time.Now()}}
			rq.Kind, rq.Handshake, rq.IP = fleet.KindBayeux, true, clientIP(1)
			_, ok := b.admitNewSession(rq)
			done <- ok
		}()
		b.until("it waits", func() bool { return b.admission.waiting.Load() == 1 })
		next(0)
		b.fleet.ReportFull(b.comet(a), 0) // an irrelevant fleet change
		if !<-done {
			t.Error("it is refused")
		}
	})
}

// Over the rate of an address, requests that clients would only repeat wait, and others are refused. Neither holds a
// permit.
func TestPollsOfABusyAddressWait(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, a := startWithSlowRates(t, func(cfg *Config) { cfg.RequestsPerIP = 10 })
		for range 21 {
			if r := b.post(publishBody("1", "x")).one(t); r.failed() {
				t.Fatalf("%+v", r)
			}
		}
		if r := b.post(publishBody("1", "x")).one(t); r.Error != string(bayeux.ErrorTooMany) {
			t.Errorf("a publish: %+v", r)
		}
		if got := b.get("/page"); got.status != http.StatusTooManyRequests || got.header.Get("Retry-After") != "1" {
			t.Errorf("a page: %d, to come back after %s s", got.status, got.header.Get("Retry-After"))
		}
		if r := b.post(connectBody("1", "x")).one(t); r.failed() {
			t.Errorf("a poll: %+v", r)
		}
		b.until("no room is taken", func() bool { return resourcesOf(b.comet(a)).permits.Conns() == 0 })
	})
}

// A request counts once for its address, however often it is looked at while it waits.
func TestWaitingCountsOnce(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, a := startWithSlowRates(t, func(cfg *Config) { cfg.RequestsPerIP = 10 })
		a.kill()
		b.untilState(a, lifecycle.Down)
		const clients = 5
		answers := make(chan *httpResult, clients)
		for range clients {
			go func() { got, _ := b.do(http.MethodPost, "/cometd", handshakeBody); answers <- got }()
		}
		b.until("all wait", func() bool { return b.numWaiting() == clients })
		a.start(a.addr)
		for range clients {
			if got := <-answers; got == nil || got.one(t).failed() {
				t.Errorf("%+v", got)
			}
		}
		left := 0
		for ; left < 100; left++ {
			if _, ok := b.admission.reserveRequest(&b.snapshot().Config, netip.MustParseAddr("127.0.0.1"), 0); !ok {
				break
			}
		}
		if left != 21-clients {
			t.Errorf("%d more may come, not %d", left, 21-clients)
		}
	})
}

// Only a request that the fast path has read completely is parked. No request is lost or served twice.
func TestOnlyCompleteRequestsAreParked(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ before, ext string }{
		"behind another request":   {publishBody("p", "x"), ""},
		"longer than fast look at": {"", strings.Repeat("x", 20*maxFastBody)},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				cfg := quickConfig()
				cfg.Limits.RetryMin, cfg.Limits.RetryMax = time.Minute, time.Minute
				b, a := startWithoutComet(t, cfg)
				before := a.requests()
				conn := b.connection()
				conn.SetDeadline(time.Now().Add(20 * time.Second))
				br, sent := bufio.NewReader(conn), rawRequest(`[{"id":"h","channel":"/meta/handshake","version":"1.0","ext":{"x":"`+c.ext+`"}}]`)
				if c.before != "" {
					sent = rawRequest(c.before) + sent
				}
				io.WriteString(conn, sent)
				b.until("it waits", func() bool { return b.numWaiting() == 1 })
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
		})
	}
}
