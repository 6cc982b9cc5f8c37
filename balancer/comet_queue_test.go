package balancer

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/limit"
	"github.com/halleycomet/halley/balancer/internal/reply"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// Requests for a comet at its limit queue in order, while handshakes go elsewhere. The comet counts as full until it
// has room again.
func TestQueueForAComet(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a, other := newGatedComet(t, "a"), newFakeComet(t, "b", func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Served-By", "b")
			answerOK(w, r)
		})
		cfg := quickConfig()
		cfg.Limits.Comet.MaxWaiting, cfg.Limits.QueueTime = 1, time.Minute
		b := runBalancer(t, cfg, gossipOf(a.fakeComet, other))
		c := b.comet(a.fakeComet)
		session := a.clientID()
		var wg sync.WaitGroup
		for i := range 4 {
			wg.Go(func() {
				if r := b.post(publishBody(fmt.Sprint(i), session)).one(t); r.failed() || r.ID != fmt.Sprint(i) {
					t.Errorf("publish %d: %+v", i, r)
				}
			})
			b.until("it is there, or queues", func() bool {
				return resourcesOf(c).permits.InUse(limit.ForRequest) == 1 && resourcesOf(c).permits.Waiters() == int64(i)
			})
		}
		b.untilState(a.fakeComet, lifecycle.Full)
		for _, g := range []struct {
			name, label string
			want        float64
		}{{"comet_connections", "use=request", 1}, {"comet_connections", "use=poll", 0}, {"comet_queue", "comet=a", 3}, {"comet_state", "state=full", 1}} {
			if n := b.scrape(g.name, "comet=a", g.label); n != g.want {
				t.Errorf("%s of %s is %v", g.name, g.label, n)
			}
		}
		for range 20 {
			if got := b.post(handshakeBody); got.header.Get("Served-By") != "b" || got.one(t).failed() {
				t.Errorf("a new session: %s %s", got.header.Get("Served-By"), got.body)
			}
		}
		for i := range 4 {
			if id := <-a.came; id != fmt.Sprint(i) {
				t.Errorf("publish %s came in place of %d", id, i)
			}
			a.answer <- struct{}{}
		}
		wg.Wait()
		b.untilState(a.fakeComet, lifecycle.Healthy)
		if n := metricValue(t, b.metrics.queueResults.WithLabelValues("a", string(queueGranted))); n != 3 {
			t.Errorf("%v had to queue", n)
		}
		if n := b.scrape("queue_seconds"); n != 3 {
			t.Errorf("%v times were taken", n)
		}
		if n := resourcesOf(c).permits.Conns(); n != 0 {
			t.Errorf("%d slots are taken", n)
		}
	})
}

// A handshake that is bound to a comet at its limit, before anybody noticed that it is
// full, goes to another, and its cookie with it.
func TestHandshakeAvoidsAFullComet(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a, other := newGatedComet(t, "a"), newGatedComet(t, "b")
		cfg := quickConfig()
		cfg.Limits.Comet.MaxConns = 1
		b := runBalancer(t, cfg, gossipOf(a.fakeComet, other.fakeComet))
		s, _ := resourcesOf(b.comet(a.fakeComet)).permits.TryAcquire(limit.ForTunnel)
		cookie := sticky.NewCookie(b.comet(a.fakeComet).NameTag)
		got := b.post(handshakeBody, "Cookie: BAYEUX_BROWSER="+cookie)
		if got.header.Get("Served-By") != "b" || !strings.Contains(got.header.Get("Set-Cookie"), string(b.comet(other.fakeComet).NameTag)) {
			t.Errorf("%v %s", got.header, got.body)
		}
		if n := metricValue(t, b.metrics.queueResults.WithLabelValues("a", string(queueDiverted))); n != 1 {
			t.Errorf("%v went aside", n)
		}
		// With nowhere else to go it waits like all the rest.
		s2, _ := resourcesOf(b.comet(other.fakeComet)).permits.TryAcquire(limit.ForTunnel)
		done := make(chan *httpResult)
		go func() { done <- b.post(handshakeBody, "Cookie: BAYEUX_BROWSER="+cookie) }()
		b.until("it queues", func() bool {
			return resourcesOf(b.comet(a.fakeComet)).permits.Waiters()+resourcesOf(b.comet(other.fakeComet)).permits.Waiters() == 1
		})
		s.Release()
		s2.Release()
		if r := (<-done).one(t); r.failed() {
			t.Errorf("%+v", r)
		}
	})
}

// A request that times out in the queue, or finds it full, is refused: in Bayeux if it has messages, and otherwise with
// 503.
func TestQueueTimeIsOver(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		a := newGatedComet(t, "a")
		cfg := quickConfig()
		cfg.Origins = []string{"https://page.example"}
		cfg.Limits.Comet.MaxConns, cfg.Limits.QueueTime = 1, 20*time.Millisecond
		b := runBalancer(t, cfg, gossipOf(a.fakeComet))
		s, _ := resourcesOf(b.comet(a.fakeComet)).permits.TryAcquire(limit.ForTunnel)
		defer s.Release()
		session := a.clientID()
		batch := fmt.Sprintf(`[{"id":"p","channel":"/chat","clientId":%[1]q,"data":1},{"id":"c","channel":"/meta/connect","clientId":%[1]q,"connectionType":"long-polling"}]`, session)
		check := func(name string, got *httpResult) {
			t.Helper()
			if len(got.replies) != 2 || got.header.Get("Access-Control-Allow-Origin") != "https://page.example" {
				t.Fatalf("%s: %d %v %s", name, got.status, got.header, got.body)
			}
			for i, id := range []string{"p", "c"} {
				r := got.replies[i]
				if r.ID != id || !r.failed() || r.Error != "503::no_comet" || r.Advice != nil {
					t.Errorf("%s: %s", name, got.body)
				}
			}
		}
		check("over time", b.post(batch, "Origin: https://page.example"))
		if got := b.get("/cometd?jsonp=cb&message="+url.QueryEscape(connectBody("1", session)), "Referer: https://page.example/"); !strings.HasPrefix(got.body, "/**/cb([{") {
			t.Errorf("a script: %s", got.body)
		}
		if got := b.get("/page"); got.status != http.StatusServiceUnavailable || got.header.Get("Retry-After") == "" {
			t.Errorf("a page: %d %v", got.status, got.header)
		}
		if n := metricValue(t, b.metrics.answered.WithLabelValues(string(reasonQueueTimeout))); n != 3 {
			t.Errorf("%v were told so", n)
		}

		next := cfg
		next.Limits.Comet.MaxQueue = 0
		if _, _, err := b.Reload(next); err != nil {
			t.Fatal(err)
		}
		check("no place in the queue", b.post(batch, "Origin: https://page.example"))
		if n := metricValue(t, b.metrics.answered.WithLabelValues(string(reasonQueueFull))); n != 1 {
			t.Errorf("%v were told so", n)
		}
	})
}

// A queued poll stops waiting when its comet goes down, its client hangs up or the balancer stops.
func TestQueueEnds(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		a := newGatedComet(t, "a")
		other := newFakeComet(t, "b", answerOK)
		cfg := quickConfig()
		cfg.Limits.Comet.MaxHeld, cfg.Limits.QueueTime = 1, time.Minute
		rise := cfg.Rise
		cfg.Rise = 1 << 30 // one that is down stays away, or its poll would queue once more
		b := runBalancer(t, cfg, gossipOf(a.fakeComet, other))
		c := b.comet(a.fakeComet)
		queueing := func(n int64) {
			t.Helper()
			b.until(fmt.Sprint(n, " queue"), func() bool { return resourcesOf(c).permits.Waiters() == n })
		}
		s, _ := resourcesOf(c).permits.TryAcquire(limit.ForPoll)
		if testenv.Linux { // Elsewhere, the balancer does not notice a hang-up.
			conn := b.connection()
			postRaw(t, conn, connectBody("1", a.clientID()))
			queueing(1)
			conn.Close()
			queueing(0)
			// It is counted when it has left.
			b.until("one hung up", func() bool {
				return metricValue(t, b.metrics.queueResults.WithLabelValues("a", string(queueClientGone))) == 1
			})
		}

		poll := func() chan parsedReply {
			done := make(chan parsedReply, 1)
			go func() {
				defer close(done)
				done <- b.post(connectBody("1", a.clientID())).one(t)
			}()
			return done
		}
		done := poll()
		queueing(1)
		b.fleet.ReportRefused(c)
		if r := <-done; r.Error != "402::session_unknown" || r.Advice.Reconnect != "handshake" {
			t.Errorf("its comet is down: %+v", r)
		}
		cfg.Rise = rise
		if _, _, err := b.Reload(cfg); err != nil {
			t.Fatal(err)
		}
		b.untilState(a.fakeComet, lifecycle.Healthy)

		done = poll()
		queueing(1)
		go b.stop()
		if r := <-done; r.failed() || r.Advice != nil {
			t.Errorf("the balancer stops: %+v", r)
		}
		s.Release()
	})
}

// Queued requests proceed when a reload raises the limit.
func TestQueueAfterReload(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newGatedComet(t, "a")
		cfg := quickConfig()
		cfg.Comets = []string{a.url()}
		cfg.Limits.Comet.MaxWaiting, cfg.Limits.QueueTime = 1, time.Minute
		b := runBalancer(t, cfg, nil)
		c := b.comet(a.fakeComet)
		var wg sync.WaitGroup
		for i := range 2 {
			wg.Go(func() { b.post(publishBody(fmt.Sprint(i), "x")) })
			b.until("it is there, or queues", func() bool {
				return resourcesOf(c).permits.InUse(limit.ForRequest) == 1 && resourcesOf(c).permits.Waiters() == int64(i)
			})
		}
		cfg.Limits.Comet.MaxWaiting = 2
		if _, _, err := b.Reload(cfg); err != nil {
			t.Fatal(err)
		}
		b.until("both are there", func() bool { return resourcesOf(c).permits.InUse(limit.ForRequest) == 2 })
		for range 2 {
			<-a.came
			a.answer <- struct{}{}
		}
		wg.Wait()
	})
}

// A permit granted just as its poll is cancelled does not leak.
func TestQueueEndsAsRoomComes(t *testing.T) {
	over := make(chan struct{})
	close(over)
	t.Run("stopping", func(t *testing.T) { testQueueEndsAsRoomComes(t, queueStopping, &Balancer{stopping: over}, nil) })
	t.Run("gone", func(t *testing.T) {
		testQueueEndsAsRoomComes(t, queueClientGone, &Balancer{}, &upstream.HangupWatcher{Gone: over, Cancel: func() {}})
	})
}

func testQueueEndsAsRoomComes(t *testing.T, end queueResult, b *Balancer, v *upstream.HangupWatcher) {
	g := limit.NewPermits(func() *limit.PermitLimits { return &limit.PermitLimits{MaxHeld: 1, MaxQueue: 1} })
	c := &fleet.Comet{Resources: &cometResources{permits: g}}
	ends := map[queueResult]int{}
	for n := 0; ends[end] == 0 || ends[queueGranted] == 0; n++ {
		if n == 1000 {
			t.Fatalf("the ends are %v", ends)
		}
		before, _ := g.TryAcquire(limit.ForPoll)
		turn, ok := g.Enqueue(limit.ForPoll)
		if !ok {
			t.Fatal("no place in the queue")
		}
		before.Release()
		rq := &request{conf: &configSnapshot{Config: DefaultConfig()}}
		rq.out.Held, rq.out.Watcher = true, v
		s, how := b.waitInQueue(rq, c, turn)
		ends[how]++
		if got := s != (limit.Permit{}); got != (how == queueGranted) || g.InUse(limit.ForPoll) != map[bool]int64{true: 1}[got] {
			t.Fatalf("%s: it has room: %v; taken are %d", how, got, g.InUse(limit.ForPoll))
		}
		s.Release()
	}
}

// A comet holds a connect that is alone in its request and does not ask for an answer at
// once. Faye's first one comes together with the subscribes of its application.
func TestConnUse(t *testing.T) {
	for body, want := range map[string]limit.Use{
		connectBody("1", "x"): limit.ForPoll,
		`[{"channel":"/meta/connect","advice":{"timeout":1000}}]`:               limit.ForPoll,
		`[{"channel":"/meta/connect","advice":{"timeout":0}}]`:                  limit.ForRequest,
		`[{"channel":"/meta/connect"},{"channel":"/meta/subscribe"}]`:           limit.ForRequest,
		`[{"channel":"/meta/subscribe","clientId":"x","subscription":"/chat"}]`: limit.ForRequest,
	} {
		messages, err := bayeux.Parse([]byte(body))
		if err != nil {
			t.Fatal(err)
		}
		rq := &request{messages: messages}
		rq.out.Held = reply.HasChannel(messages, bayeux.MetaConnect)
		if got := rq.connUse(); got != want {
			t.Errorf("%s: %v, want %v", body, got, want)
		}
	}
}
