package balancer

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// crowdConfig lets each client of a test have an address of its own; see fromClient.
func crowdConfig() Config {
	cfg := quickConfig()
	cfg.TrustedProxies = []string{"127.0.0.1"}
	cfg.HandshakeWait = maxWait
	return cfg
}

func fromClient(n int) string { return "X-Forwarded-For: " + clientIP(n).String() }

// handshakeTogether has n clients handshake at once, each until it is admitted.
func (r *testBalancer) handshakeTogether(n int) (took time.Duration) {
	began := time.Now()
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() {
			for {
				got, err := r.do(http.MethodPost, "/cometd", handshakeMessage, fromClient(i))
				if err != nil {
					r.t.Error(err)
					return
				}
				if strings.Contains(got.body, `"successful":true`) {
					break
				}
			}
		})
	}
	all.Wait()
	return time.Since(began)
}

// workerPool is a server that takes a time for each handshake, and works on two at once.
type workerPool struct {
	each      time.Duration
	workers   chan struct{}
	now, most atomic.Int64 // handshakes in progress
}

func newWorkerPool(each time.Duration) *workerPool {
	return &workerPool{each: each, workers: make(chan struct{}, 2)}
}

func (p *workerPool) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	if strings.Contains(string(body), "/meta/handshake") {
		if n := p.now.Add(1); n > p.most.Load() {
			p.most.Store(n)
		}
		p.workers <- struct{}{}
		time.Sleep(p.each)
		<-p.workers
		p.now.Add(-1)
	}
	io.WriteString(w, `[{"id":"1","channel":"/meta/handshake","successful":true,"clientId":"s"}]`)
}

func TestPoolGetsAFewSecondsOfWork(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		logins := newWorkerPool(200 * time.Millisecond)
		b := startWithComets(t, crowdConfig(), newFakeComet(t, "a", logins.ServeHTTP))
		if took := b.handshakeTogether(200); took > 21*time.Second || logins.most.Load() > 70 {
			t.Errorf("all were in after %v, with up to %d handshakes at once; the server needs 20 s", took, logins.most.Load())
		}
		if b.scrape("answered_total", "reason=server_busy") == 0 {
			t.Error("no handshake was refused, although none may wait for 20 s")
		}
		if limit := b.scrape("comet_handshake_limit"); limit <= 16 || limit > 70 {
			t.Errorf("the metric says that the limit is %v", limit)
		}
	})
}

// A queue behind a fixed rate would release more than that rate when a stalled server recovers.
func TestOperatorsRateHasNoQueueBehindIt(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		logins := newWorkerPool(100 * time.Millisecond)
		cfg := crowdConfig()
		cfg.HandshakeRate = 100
		b := startWithComets(t, cfg, newFakeComet(t, "a", logins.ServeHTTP))
		b.handshakeTogether(150)
		if most := logins.most.Load(); most < 110 {
			t.Errorf("only %d handshakes were at the server at once", most)
		}
	})
}

// holdPolls has n clients poll at a server that holds their polls, until the server dies.
func holdPolls(t *testing.T, cfg Config, n int) (b *testBalancer, kill func()) {
	t.Helper()
	dead, die := context.WithCancel(t.Context())
	victim := newFakeComet(t, "victim", func(w http.ResponseWriter, r *http.Request) {
		if !sleep.For(dead, time.Hour) {
			panic(http.ErrAbortHandler)
		}
	})
	b = startWithComets(t, cfg, victim, newFakeComet(t, "survivor", answerOK))
	var polls sync.WaitGroup
	for i := range n {
		polls.Go(func() { b.do(http.MethodPost, "/cometd", connectBody("1", fmt.Sprint("s", i)), b.cookieOf(victim)) })
	}
	b.until("the polls are held", func() bool { return b.comet(victim).Load.Held.Load() == int64(n) })
	time.Sleep(2 * time.Second)
	return b, func() {
		die()
		victim.kill()
		polls.Wait()
		b.untilState(victim, lifecycle.Down)
	}
}

func TestOnlyLostSessionsReturnBeyondTheDefaultRate(t *testing.T) {
	testenv.LongSimulation(t)
	const lost = 600
	for name, c := range map[string]struct {
		rate, handshakes int
		after            time.Duration
		least, most      time.Duration
	}{
		"those that were lost":   {handshakes: lost, most: 50 * time.Millisecond},
		"and a flood":            {handshakes: lost + 1000, least: 1700 * time.Millisecond, most: 2 * time.Second},
		"a flood much later":     {handshakes: lost, after: returnTime, least: 900 * time.Millisecond, most: 2 * time.Second},
		"at the operator's rate": {rate: defaultHandshakeRate, handshakes: lost, least: 900 * time.Millisecond, most: 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.NeedVirtualTime(t)
			testenv.Run(t, func(t *testing.T) {
				cfg := crowdConfig()
				cfg.HandshakeRate = c.rate
				cfg.CheckInterval = time.Second
				b, kill := holdPolls(t, cfg, lost)
				kill()
				time.Sleep(c.after)
				if took := b.handshakeTogether(c.handshakes); took < c.least || took > c.most {
					t.Errorf("%d handshakes took %v, want %v to %v", c.handshakes, took, c.least, c.most)
				}
			})
		})
	}
}

func TestClientsThatNeverReturnedAreNotExpectedAfterTheNextDeath(t *testing.T) {
	t.Parallel()
	now := time.Now()
	a := newAdmission(func() time.Time { return now })
	a.expectReturns(100)
	now = now.Add(returnTime)
	a.expectReturns(2)
	a.expectReturns(1)
	admitted := 0
	for admitted < 1000 && a.takeReturn(new(DefaultConfig())) {
		admitted++
	}
	if admitted != 3 {
		t.Errorf("%d were admitted as returning, want 3", admitted)
	}
}

func TestReturningClientThatFindsNoPlaceIsExpectedAgain(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		const clients = 20
		c := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(time.Second)
			answerOK(w, r)
		})
		cfg := crowdConfig()
		cfg.HandshakeWait = 100 * time.Millisecond
		b := startWithComets(t, cfg, c)
		b.admission.expectReturns(clients)
		var all sync.WaitGroup
		for i := range clients {
			all.Go(func() { b.post(handshakeMessage, fromClient(i)) })
		}
		all.Wait()
		expected := 0
		for expected <= clients && b.admission.takeReturn(&cfg) {
			expected++
		}
		if refused := clients - c.requests(); refused == 0 || expected != refused {
			t.Errorf("%d are still expected, want the %d that were refused", expected, refused)
		}
	})
}

// This also runs on real sockets, where the handshakes wait in the event loops.
func TestWaitingHandshakesLeaveAServerThatDrains(t *testing.T) {
	t.Parallel()
	drainWhileHandshakesWait(t, "/cometd")
}

func TestWaitingHandshakesAtAFurtherPathLeaveAServerThatDrains(t *testing.T) {
	t.Parallel()
	drainWhileHandshakesWait(t, "/first,/cometd")
}

func drainWhileHandshakesWait(t *testing.T, paths string) {
	testenv.Run(t, func(t *testing.T) {
		answer := make(chan struct{})
		hanging := newFakeComet(t, "hanging", func(w http.ResponseWriter, r *http.Request) {
			<-answer
			answerOK(w, r)
		})
		other := newFakeComet(t, "other", answerOK)
		cfg := crowdConfig()
		cfg.Path = paths
		cfg.Keys = Keys{Cookie: true}
		b := startWithComets(t, cfg, hanging, other)
		const clients = 160 // A silent server gets no more than 144.
		var all sync.WaitGroup
		for i := range clients {
			all.Go(func() { b.post(handshakeMessage, fromClient(i), b.cookieOf(hanging)) })
		}
		b.until("each has a place or waits for one", func() bool { return hanging.requests()+b.numWaiting() == clients })
		if b.numWaiting() == 0 {
			t.Error("all have a place")
		}
		b.drain(hanging)
		b.until("those that waited have gone to the other", func() bool { return hanging.requests()+other.requests() == clients })
		if other.requests() == 0 {
			t.Error("the other server has got no handshake")
		}
		close(answer)
		all.Wait()
	})
}

// The window of a quick server is small, so a large crowd can outlast the longest wait although the server keeps up.
func TestCrowdAtAQuickServerIsNotRefusedWhenItsWaitEnds(t *testing.T) {
	testenv.NeedVirtualTime(t)
	for name, w := range map[string]workload{
		"handshakes over HTTP":     {},
		"handshakes on WebSockets": {socketPercent: 100},
		"upgrades":                 {socketPercent: 100, logsInOnUpgrade: true},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				server := &loginServer{running: t.Context(), onUpgrade: w.logsInOnUpgrade, takes: func() time.Duration { return 40 * time.Millisecond }}
				cfg := crowdConfig()
				cfg.HandshakeWait = 50 * time.Millisecond
				cfg.Limits.RetryMin = 10 * time.Millisecond
				cfg.Limits.RetryMax = 20 * time.Millisecond
				b := startWithComets(t, cfg, newFakeComet(t, "a", server.ServeHTTP))
				random := rand.New(rand.NewPCG(1, 2))
				var crowd sync.WaitGroup
				for range 100 {
					c := w.newClient(t, b, random)
					crowd.Go(func() { c.insist(t.Context(), handshakeMessage) })
				}
				crowd.Wait()
				if refused := b.scrape("answered_total", "reason=server_busy"); refused > 0 {
					t.Errorf("%v clients were refused, want none", refused)
				}
			})
		})
	}
}

func TestUnreadableRepliesLetTheWindowGrow(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		took := map[string]time.Duration{}
		for _, encoding := range []string{"identity", "br"} {
			took[encoding] = startWithComets(t, crowdConfig(), newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
				time.Sleep(500 * time.Millisecond)
				w.Header().Set("Content-Encoding", encoding)
				respondChunked(http.StatusOK, acceptedHandshake)(w, r)
			})).handshakeTogether(150)
		}
		if took["br"] > took["identity"]+time.Second {
			t.Errorf("all were in after %v, want no delay through the encoding", took)
		}
	})
}
