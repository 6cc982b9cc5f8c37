package balancer

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/limit"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

// The verdict on a failure depends on the request and on the earlier dials.
func TestAttemptJudgesFailures(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		a, other := newFakeComet(t, "a", answerOK), newFakeComet(t, "b", answerOK)
		b := runBalancer(t, quickConfig(), gossipOf(a, other))
		begin := time.Now()
		attempt := func(change func(*request)) *attempt {
			rq := &request{ctx: new(fasthttp.RequestCtx), conf: b.snapshot(), idempotency: idempotent}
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
			"it may be repeated":      {func(*request) {}, []failure{{upstream.Sent, 0}}, retrySameComet},
			"its body is gone":        {func(rq *request) { rq.out.BodyConsumed = true }, []failure{{upstream.Sent, 0}}, replyOutcomeUnknown},
			"it asks for what waits":  {func(rq *request) { rq.originalConn = new(upstream.Conn) }, []failure{{upstream.Timeout, 0}}, replyReconnect},
			"no handshakes with TLS":  {func(*request) {}, []failure{{upstream.TLSTimeout, 0}, {upstream.TLSTimeout, redial}}, retrySameComet},
			"another can take it":     {func(rq *request) { rq.Handshake = true }, []failure{{upstream.TLSTimeout, 0}, {upstream.TLSTimeout, redial}}, tryOtherComet},
			"dials fail in two ways":  {func(rq *request) { rq.Handshake = true }, []failure{{upstream.DialTimeout, 0}, {upstream.TLSTimeout, redial}}, retrySameComet},
			"a dial came about since": {func(*request) {}, []failure{{upstream.DialTimeout, 0}, {upstream.Sent, 0}, {upstream.DialTimeout, redial}}, retrySameComet},
		} {
			a := attempt(c.request)
			var got verdict
			for _, f := range c.failures {
				got = a.judgeFailure(&upstream.Failure{Stage: f.stage}, begin.Add(f.after))
			}
			if got != c.want {
				t.Errorf("%s: %v, want %v", name, got, c.want)
			}
		}
	})
}

// A request that begins to wait just after its comet went down, or the balancer began to stop, has missed the wake-up.
// It must notice that by itself.
func TestAttemptAbortReason(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		a, other := newFakeComet(t, "a", answerOK), newFakeComet(t, "b", answerOK)
		b := runBalancer(t, quickConfig(), gossipOf(a, other))
		publish := attempt{b: b.Balancer, rq: &request{ctx: new(fasthttp.RequestCtx)}, Decision: fleet.Decision{Comet: b.comet(other)}}
		poll := attempt{b: b.Balancer, rq: &request{ctx: new(fasthttp.RequestCtx)}, Decision: fleet.Decision{Comet: b.comet(other)}}
		poll.rq.out.Held = true
		lost := attempt{b: b.Balancer, rq: &request{ctx: new(fasthttp.RequestCtx)}, Decision: fleet.Decision{Comet: b.comet(a)}}
		none := upstream.Stage(upstream.NumStages)
		why := func(a *attempt) upstream.Stage {
			if fail := a.abortReason(); fail != nil {
				return fail.Stage
			}
			return none
		}
		if why(&publish) != none || why(&poll) != none || why(&lost) != none {
			t.Errorf("at first: %v, %v, %v", why(&publish), why(&poll), why(&lost))
		}
		a.kill() // or the next check would bring it back
		b.fleet.ReportRefused(b.comet(a))
		if got := why(&lost); got != upstream.Down {
			t.Errorf("the comet is down: %v", got)
		}
		b.stop()
		if why(&publish) != none || why(&poll) != upstream.PollEnded {
			t.Errorf("the balancer stops: %v for a publish, %v for a poll", why(&publish), why(&poll))
		}
	})
}

// A poll whose client has hung up is not sent, so that the comet keeps the queued messages. A publish is still sent.
func TestAttemptAfterHangup(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		a := newFakeComet(t, "a", answerOK)
		b := runBalancer(t, quickConfig(), gossipOf(a))
		left := make(chan struct{})
		close(left)
		for _, held := range []bool{true, false} {
			rq := &request{ctx: new(fasthttp.RequestCtx), conf: b.snapshot()}
			rq.out = upstream.Request{
				Head: []byte("POST /cometd HTTP/1.1\r\nHost: h\r\nContent-Length: 0\r\n\r\n"), Wait: time.Minute, Held: held,
				Watcher: &upstream.HangupWatcher{Gone: left},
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
	})
}

// While a comet cannot be dialled, a poll ends when its client leaves, and the comet is not dialled for it any more.
func TestClientLeavesBetweenDials(t *testing.T) {
	t.Parallel()
	testenv.NeedLinux(t, testenv.Hangups)
	testenv.Run(t, func(t *testing.T) {
		a := newFakeComet(t, "a", answerOK)
		cfg := quickConfig()
		cfg.CheckInterval = time.Hour
		cfg.Limits.Redial = time.Hour
		b := runBalancer(t, cfg, gossipOf(a))
		var dials atomic.Int32
		resourcesOf(b.comet(a)).pool.Resolved.Store(nil) // or the fast path dials, which has no dial to replace
		resourcesOf(b.comet(a)).pool.Dial = func(upstream.Origin, time.Duration) (upstream.Opened, error) {
			dials.Add(1)
			return upstream.Opened{}, &net.OpError{Op: "dial", Err: timeoutError{}}
		}
		conn := b.connection()
		postRaw(t, conn, connectBody("1", a.clientID()))
		b.until("it is dialled again", func() bool { return dials.Load() > 1 })
		conn.Close()
		b.until("the client has left", func() bool { return metricValue(t, b.metrics.hangups) == 1 })
		b.until("its connection has ended", func() bool { return b.clients.len() == 0 })
		if a.requests() != 0 {
			t.Error("the poll was sent")
		}
	})
}

// A frozen comet still accepts TCP connections. Over TLS too, its requests wait until it resumes or the checks mark it
// down.
func TestCometOverTLSStandsStill(t *testing.T) {
	t.Parallel()
	authority := tlstest.New(t)
	for name, c := range map[string]struct {
		then func(b *testBalancer, a *fakeComet, goOn func())
		err  string
	}{
		"goes on":   {func(_ *testBalancer, _ *fakeComet, goOn func()) { goOn() }, ""},
		"goes down": {func(b *testBalancer, a *fakeComet, _ func()) { b.fleet.ReportRefused(b.comet(a)) }, "402::session_unknown"},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				var still atomic.Bool
				goes := make(chan struct{})
				goOn := sync.OnceFunc(func() { still.Store(false); close(goes) })
				t.Cleanup(goOn)
				server := serverTLS(t, authority)
				server.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
					if still.Load() {
						<-goes
					}
					return nil, nil
				}
				a := newSecureComet(t, "a", server, answerOK)
				cfg := quickConfig()
				cfg.CometTLS.CAFile = authority.File
				cfg.CheckInterval, cfg.CheckTimeout = time.Minute, time.Minute // they find nothing out
				cfg.Limits.DialTimeout, cfg.Limits.Redial = 100*time.Millisecond, 100*time.Millisecond
				b := runBalancer(t, cfg, gossipOf(a))
				b.untilState(a, lifecycle.Healthy)

				// On a busy machine even the TCP connect can time out, which would make the comet unreachable.
				pool := resourcesOf(b.comet(a)).pool
				dial := pool.Dial
				pool.Dial = func(from upstream.Origin, timeout time.Duration) (upstream.Opened, error) {
					for {
						if o, err := dial(from, timeout); o.Conn != nil || !isTimeout(err) {
							return o, err
						}
					}
				}

				still.Store(true)
				type result struct {
					answer *httpResult
					err    error
				}
				answered := make(chan result, 1)
				go func() {
					got, err := b.do(http.MethodPost, "/cometd", publishBody("1", a.clientID()))
					answered <- result{got, err}
				}()
				b.until("it was redialled for longer than Redial", func() bool {
					return metricValue(t, b.metrics.reroutes.WithLabelValues(upstream.TLSTimeout.String())) >= 4
				})
				if !b.comet(a).Is(lifecycle.Healthy) {
					t.Errorf("it is %v", b.comet(a).State())
				}
				c.then(b, a, goOn)
				got := <-answered
				if got.err != nil {
					t.Fatal(got.err)
				}
				if r := got.answer.one(t); r.Error != c.err {
					t.Errorf("%s", got.answer.body)
				}
			})
		})
	}
}

// One hanging dial does not mark a comet down: this process may have been paused, or a packet lost. Nor do several:
// only the checks can.
func TestHangingDialIsTriedAnew(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		hang  int32 // dials
		error string
	}{
		"one hangs": {1, ""},
		"all hang":  {1000, "503::no_comet"},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				a := newFakeComet(t, "a", answerOK)
				cfg := quickConfig()
				cfg.CheckInterval = time.Hour
				cfg.Limits.DialTimeout, cfg.Limits.Redial = 50*time.Millisecond, 50*time.Millisecond
				b := runBalancer(t, cfg, gossipOf(a, newFakeComet(t, "b", answerOK)))
				c, dials := b.comet(a), atomic.Int32{}
				resourcesOf(c).pool.Resolved.Store(nil) // or the fast path dials, which has no dial to replace
				dial := resourcesOf(c).pool.Dial
				resourcesOf(c).pool.Dial = func(from upstream.Origin, d time.Duration) (upstream.Opened, error) {
					if dials.Add(1) > tc.hang {
						return dial(from, time.Minute)
					}
					time.Sleep(2 * d) // the dial hangs
					return upstream.Opened{}, &net.OpError{Op: "dial", Err: timeoutError{}}
				}
				if r := b.post(publishBody("1", a.clientID())).one(t); r.Error != tc.error {
					t.Errorf("answered %+v", r)
				}
				// It may be back already: one that is down is checked at once.
				if went := b.scrape("comet_transitions_total", "comet=a", "state=down") > 0; went {
					t.Errorf("after %d dials the comet went down: %v", dials.Load(), went)
				}
			})
		})
	}
}

func TestLateHandshakeTellsItsAge(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		v := newVirtualNet(t)
		const delay = 200 * time.Millisecond
		ages := make(chan string, 8)
		a := v.comet("a", func(w http.ResponseWriter, r *http.Request) {
			ages <- r.Header.Get(endpoint.RequestAge)
			if len(ages) == 2 {
				time.Sleep(delay)
				panic(http.ErrAbortHandler)
			}
			answerOK(w, r)
		})
		cfg := DefaultConfig()
		cfg.Limits.Comet.MaxConns = 1
		b, conn := v.run(cfg, gossipOf(a))
		full, _ := resourcesOf(b.comet(a)).permits.TryAcquire(limit.ForTunnel)
		time.AfterFunc(delay, full.Release)
		for range 2 {
			io.WriteString(conn, rawRequest(handshakeBody))
			httpAnswer(t, bufio.NewReader(conn))
		}
		if len(ages) != 3 {
			t.Fatalf("%d requests", len(ages))
		}
		for _, kind := range []string{"queued", "ordinary", "repeated"} {
			age := <-ages
			if ms, _ := strconv.Atoi(age); (kind == "ordinary" && age != "") || (kind != "ordinary" && ms < 190) {
				t.Errorf("%s: %q", kind, age)
			}
		}
	})
}

// When a client hangs up, its poll's connection to the comet is closed, so that the comet keeps the next message.
func TestClientOfAPollHangsUp(t *testing.T) {
	t.Parallel()
	testenv.NeedLinux(t, testenv.Hangups)
	testenv.Run(t, func(t *testing.T) {
		testClientOfAPollHangsUp(t)
	})
}

// testClientOfAPollHangsUp returns the longest time until the comet saw it.
func testClientOfAPollHangsUp(t *testing.T) (slowest time.Duration) {
	c, came, gone := holdingAll(t)
	b := startWithComets(t, quickConfig(), c)
	for i, tc := range []struct {
		name  string
		leave func(testenv.Conn)
		body  string
	}{
		{"closed", func(c testenv.Conn) { c.Close() }, connectBody("1", c.clientID())},
		{"reset", func(c testenv.Conn) { resetConn(c) }, connectBody("1", c.clientID())},
		{"half closed", func(c testenv.Conn) { c.CloseWrite() }, connectBody("1", c.clientID())},
		{"a publish", func(c testenv.Conn) { c.Close() }, publishBody("1", c.clientID())},
	} {
		t.Logf("the client leaves: %s", tc.name)
		conn := b.connection()
		postRaw(t, conn, handshakeBody) // answered at once: the same connection is not watched for it
		buf := make([]byte, 4096)
		if n, err := conn.Read(buf); err != nil {
			t.Fatalf("%q %v", buf[:n], err)
		}
		postRaw(t, conn, tc.body)
		<-came
		began := time.Now()
		tc.leave(conn)
		select {
		case <-gone:
		case <-time.After(20 * time.Second):
			t.Fatal("the comet still holds it")
		}
		slowest = max(slowest, time.Since(began))
		if tc.name == "half closed" {
			if n, err := conn.Read(buf); n > 0 || err == nil {
				t.Errorf("it was answered: %q", buf[:n])
			}
		}
		b.until("the hang-up counted", func() bool { return metricValue(t, b.metrics.hangups) == float64(i+1) })
		b.until("nobody left", func() bool { return b.clients.len() == 0 && resourcesOf(b.comet(c)).pool.NumConns() <= 1 })
		if held := metricValue(t, b.metrics.held); held != 0 {
			t.Errorf("%v requests still wait", held)
		}
	}
	if got := c.requests(); got != 8 {
		t.Errorf("the comet got %d requests", got)
	}
	return slowest
}

// A poll that waits for a comet is not sent to it any more when its client has gone.
func TestClientOfAPollWithoutACometHangsUp(t *testing.T) {
	t.Parallel()
	testenv.NeedLinux(t, testenv.Hangups)
	testenv.Run(t, func(t *testing.T) {
		c, _, _ := holdingAll(t)
		cfg := quickConfig()
		cfg.Limits.Hold = time.Minute
		b := startWithComets(t, cfg, c)
		addr := c.addr
		c.kill()
		b.untilState(c, lifecycle.Down)
		conn := b.connection()
		postRaw(t, conn, connectBody("1", c.clientID()))
		b.until("it waits", func() bool { return b.numWaiting() == 1 })
		conn.Close()
		b.until("the hang-up", func() bool { return metricValue(t, b.metrics.hangups) == 1 })
		c.start(addr)
		b.untilState(c, lifecycle.Healthy)
		if got := c.requests(); got != 0 {
			t.Errorf("the comet got %d requests", got)
		}
	})
}
