package balancer

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/halleycomet/halley/balancer/internal/limit"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/balancer/settings"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/framing"
)

// A request that needs the handler leaves the fast path before any of it is sent.
func TestFastPathParses(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	cfg := quickConfig()
	cfg.Limits.MaxBody = 100
	b := startWithComets(t, cfg, newFakeComet(t, "a", answerOK))
	message := publishBody("1", "x")
	upload := func(length, arrived int) string {
		return fmt.Sprintf("PUT /page HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n%s", length, strings.Repeat("x", arrived))
	}
	for _, c := range []struct {
		what, request string
		why           exitReason
	}{
		{"a publish", rawRequest(message), exitNone},
		{"half a head", rawRequest(message)[:40], exitUnfinished},
		{"half a body", rawRequest(message)[:len(rawRequest(message))-1], exitUnfinished},
		{"two", rawRequest(message) + "P", exitPipelined},
		{"the last of its connection", rawRequest(message, "Connection: close\r\n"), exitOther},
		{"no length", strings.Replace(rawRequest(""), "Content-Length: 0\r\n", "", 1), exitOther},
		{"a client that asks first", rawRequest(message, "Expect: 100-continue\r\n"), exitOther},
		{"lines that end otherwise", strings.ReplaceAll(rawRequest(message), "\r\n", "\n"), exitOther},
		{"more than max-body", rawRequest(`[{"channel":"/a","data":"` + strings.Repeat("x", 100) + `"}]`), exitLarge},
		{"a head that does not end", rawRequest(message)[:20] + strings.Repeat("x", framing.MaxHead), exitLarge},
		{"a handshake", rawRequest(handshakeBody), exitHandshake},
		{"a handshake at another path", strings.Replace(rawRequest(handshakeBody), "/cometd", "/other", 1), exitOther},
		{"the API", strings.Replace(rawPage, "/page", "/halley/v1/channels", 1), exitOther},
		{"a HEAD", strings.Replace(rawPage, "GET", "HEAD", 1), exitOther},
		{"a last header that ends otherwise", strings.Replace(rawPage, "h\r\n", "h\n", 1), exitOther},
		{"a whole upload", upload(maxLoopBody, maxLoopBody), exitNone},
		{"the start of an upload", upload(maxLoopBody, maxLoopBody-1), exitUnfinished},
		{"a long upload", upload(maxLoopBody+1, 0), exitLarge},
	} {
		var why exitReason
		b.inLoop(func(l *fastLoop) {
			var rq request
			_, why = l.parseRequest(&rq, l.b.snapshot(), clientIP(1), nil, []byte(c.request))
		})
		if why != c.why {
			t.Errorf("%s: %q, want %q", c.what, why, c.why)
		}
	}
}

// Idle comet connections are closed when the comet closes them or goes down, or when they time out.
func TestFastPathIdleCometConnections(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	for _, c := range []struct {
		what  string
		limit time.Duration
		end   func(b *testBalancer, a *fakeComet)
	}{
		{"closed", time.Hour, func(_ *testBalancer, a *fakeComet) { a.server.SetKeepAlivesEnabled(false) }},
		{"down", time.Hour, func(b *testBalancer, a *fakeComet) { b.fleet.ReportRefused(b.comet(a)) }},
		{"idle", 50 * time.Millisecond, func(*testBalancer, *fakeComet) {}},
	} {
		a := newFakeComet(t, "a", answerOK)
		cfg := quickConfig()
		cfg.Limits.MaxIdleTime, cfg.CheckInterval = c.limit, time.Hour
		b := startWithComets(t, cfg, a)
		up := resourcesOf(b.comet(a)).pool
		b.post(publishBody("1", "x"))
		if b.fastAnswers() != 1 {
			t.Fatalf("%s: not by the lane", c.what)
		}
		c.end(b, a)
		b.until(c.what, func() bool {
			n := make(chan int, len(b.fast.loops))
			b.fast.postToLoops(func(l *fastLoop) {
				if p := l.pools[up]; p != nil {
					n <- len(p.Idle)
				} else {
					n <- 0
				}
			})
			sum := 0
			for range b.fast.loops {
				sum += <-n
			}
			return sum == 0 && up.IdleInLoops.Load() == 0
		})
	}
}

// A connection is not reused after Connection: close.
func TestFastPathBelievesClose(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	var came atomic.Int32
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		came.Add(1)
		conn, _ := hijack(w) // it stays open
		t.Cleanup(func() { conn.Close() })
		io.WriteString(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\n[]")
	})
	b := startWithComets(t, quickConfig(), a)
	for range 2 {
		if got := b.post(publishBody("1", "x")); got.status != 200 || got.body != "[]" {
			t.Fatalf("answered %d %q", got.status, got.body)
		}
	}
	if came.Load() != 2 || b.fastAnswers() != 2 {
		t.Errorf("%d came, %d by the lane", came.Load(), b.fastAnswers())
	}
}

// Once an answer has begun, the rest must come within upstream-timeout, even for a poll. The request is not resent.
func TestFastPathAnswerStops(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	var came atomic.Int32
	a := newFakeComet(t, "a", nil)
	a.serve(func(w http.ResponseWriter, r *http.Request) {
		came.Add(1)
		w.Header().Set("Content-Length", "100")
		io.WriteString(w, "[")
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	})
	cfg := quickConfig()
	cfg.Limits.UpstreamTimeout, cfg.Limits.ConnectTimeout = 50*time.Millisecond, time.Hour
	b := startWithComets(t, cfg, a)
	b.post(connectBody("1", "x"))
	if n := b.scrape("faults_total", "fault=timeout"); n != 1 || came.Load() != 1 {
		t.Errorf("%v answers did not come in time, %d requests did", n, came.Load())
	}
}

// A poll may wait longer than other requests and counts as held. Its permit is released when its client hangs up.
func TestFastPathHoldsPolls(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	var held atomic.Int32
	release := make(chan struct{}, 1)
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		held.Add(1)
		select {
		case <-release:
		case <-r.Context().Done():
		}
	})
	cfg := quickConfig()
	cfg.Limits.ConnectTimeout = time.Hour
	b := startWithComets(t, cfg, a)
	c := b.comet(a)
	conn := b.connection()
	conn.SetDeadline(time.Now().Add(20 * time.Second))
	postRaw(t, conn, connectBody("1", "x"))
	b.until("it is held", func() bool {
		return held.Load() == 1 && c.Load.Held.Load() == 1 && resourcesOf(c).permits.InUse(limit.ForPoll) == 1
	})
	waits := make(chan time.Duration, len(b.fast.loops))
	b.fast.postToLoops(func(l *fastLoop) {
		if l.first != nil && l.first.cometConn != nil {
			waits <- l.first.cometConn.Wait
		} else {
			waits <- 0
		}
	})
	longest := time.Duration(0)
	for range b.fast.loops {
		longest = max(longest, <-waits)
	}
	if longest != cfg.Limits.ConnectTimeout {
		t.Errorf("the answer may take %v", longest)
	}
	release <- struct{}{}
	if res, _ := httpAnswer(t, bufio.NewReader(conn)); res.StatusCode != 200 || held.Load() != 1 {
		t.Errorf("answered %d, sent %d times", res.StatusCode, held.Load())
	}
	b.until("it is over", func() bool { return c.Load.Held.Load() == 0 && resourcesOf(c).permits.Conns() == 0 })
	postRaw(t, conn, connectBody("2", "x"))
	b.until("the next is held", func() bool { return c.Load.Held.Load() == 1 })
	conn.Close()
	b.until("its client is gone", func() bool { return c.Load.Held.Load() == 0 && c.Load.Busy.Load() == 0 })
	if n := resourcesOf(c).permits.Conns(); n != 0 {
		t.Errorf("%d connections are in use", n)
	}
}

// Answers that are faults count against the comet, by whatever way they pass.
func TestFastPathSeesFaults(t *testing.T) {
	t.Parallel()
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })
	b := startWithComets(t, quickConfig(), a)
	b.post(publishBody("1", "x"))
	if n := b.scrape("faults_total", "fault=status"); n != 1 {
		t.Errorf("%v faults", n)
	}
}

// During shutdown, answers carry Connection: close. A comet that ignores the release of a poll does not delay the
// shutdown.
func TestFastPathStops(t *testing.T) {
	testenv.NeedRealTime(t)
	t.Parallel()
	needsFastPath(t)
	var held atomic.Int32
	release := make(chan struct{})
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		held.Add(1)
		if strings.Contains(string(body), "/meta/connect") {
			conn, _ := hijack(w)
			t.Cleanup(func() { conn.Close() })
			return
		}
		<-release
		io.WriteString(w, "[]")
	})
	b := startWithComets(t, quickConfig(), a)
	published, polls := b.connection(), b.connection()
	for _, conn := range []net.Conn{published, polls} {
		conn.SetDeadline(time.Now().Add(20 * time.Second))
	}
	postRaw(t, published, publishBody("1", "x"))
	postRaw(t, polls, connectBody("2", "x"))
	b.until("both are under way", func() bool { return held.Load() == 2 })
	began := time.Now()
	stopped := make(chan struct{})
	go func() { b.stop(); close(stopped) }()
	res, body := httpAnswer(t, bufio.NewReader(polls))
	if took := time.Since(began); strings.Contains(body, "advice") || !strings.Contains(body, `"successful":true`) || took > testenv.Bound(2*upstream.PollEndTime) {
		t.Errorf("the poll is answered %d %q after %v", res.StatusCode, body, took)
	}
	close(release)
	br := bufio.NewReader(published)
	if res, body := httpAnswer(t, br); body != "[]" || !res.Close {
		t.Errorf("answered %q, close %v", body, res.Close)
	}
	if _, err := br.ReadByte(); err != io.EOF {
		t.Errorf("the connection: %v", err)
	}
	<-stopped
}

// At the end of a drain polls are broken off, and nothing else.
func TestFastPathInterruptsOnlyPolls(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	var came atomic.Int32
	release := make(chan struct{})
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		came.Add(1)
		<-release
		io.WriteString(w, "[]")
	})
	b := startWithComets(t, quickConfig(), a)
	conn := b.connection()
	conn.SetDeadline(time.Now().Add(20 * time.Second))
	postRaw(t, conn, publishBody("1", "x"))
	b.until("it is under way", func() bool { return came.Load() == 1 })
	drainOwner{b.Balancer}.EndAllPolls(b.comet(a), false)
	b.inLoop(func(*fastLoop) {})
	close(release)
	if res, body := httpAnswer(t, bufio.NewReader(conn)); res.StatusCode != 200 || body != "[]" {
		t.Errorf("answered %d %q", res.StatusCode, body)
	}
	if n := b.scrape("lane_exits_total", "reason=failed"); n != 0 {
		t.Errorf("%v have left the lane", n)
	}
}

// A new connection has read-timeout for its first request, and each request for its
// rest, whatever idle-timeout is.
func TestFastPathReadTimeout(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	cfg := quickConfig()
	cfg.Limits.ReadTimeout, cfg.Limits.IdleTimeout = 100*time.Millisecond, time.Hour
	b := startWithComets(t, cfg, newFakeComet(t, "a", answerOK))
	request := rawRequest(publishBody("1", "x"))
	for _, before := range []int{0, 1} {
		if before > 0 { // the whole request must not be late
			b.setLimits(func(l *settings.Limits) { l.ReadTimeout = time.Hour })
		}
		conn := b.connection()
		conn.SetDeadline(time.Now().Add(20 * time.Second))
		br := bufio.NewReader(conn)
		for range before {
			io.WriteString(conn, request)
			httpAnswer(t, br)
			b.setLimits(func(l *settings.Limits) { l.ReadTimeout = cfg.Limits.ReadTimeout })
			io.WriteString(conn, request[:40])
		}
		if got, err := io.ReadAll(br); err != nil || !strings.HasPrefix(string(got), "HTTP/1.1 408") {
			t.Errorf("after %d requests: %q, %v", before, got, err)
		}
	}
}

// startWithHeldAnswer starts a balancer whose timeouts are lifted, and returns it with a connection on its fast path.
// The comet answers once release is called.
func startWithHeldAnswer(t *testing.T) (b *testBalancer, conn net.Conn, release func()) {
	t.Helper()
	released := make(chan struct{})
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		select {
		case <-released:
			io.WriteString(w, "[]")
		case <-r.Context().Done():
		}
	})
	cfg := quickConfig()
	cfg.Limits.ReadTimeout, cfg.Limits.WriteTimeout, cfg.Limits.IdleTimeout = time.Hour, time.Hour, time.Hour
	cfg.Limits.UpstreamTimeout, cfg.Limits.ConnectTimeout = time.Hour, time.Hour
	b = startWithComets(t, cfg, a)
	conn = b.wrapTLS(testenv.Dial(t, b.ownAddr()))
	conn.SetDeadline(time.Now().Add(20 * time.Second))
	b.untilFast("the connection is on the fast path", func(*fastConn) bool { return true })
	return b, conn, func() { close(released) }
}

// After an answer, a connection has idle-timeout for its next request, whatever read-timeout is.
func TestFastPathIdleTimeout(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	b, conn, release := startWithHeldAnswer(t)
	io.WriteString(conn, rawRequest(publishBody("1", "x")))
	b.untilFast("the request is forwarded", func(c *fastConn) bool { return c.state == clientForwarded })
	b.setLimits(func(l *settings.Limits) { l.IdleTimeout = time.Millisecond })
	release()
	br := bufio.NewReader(conn)
	if _, body := httpAnswer(t, br); body != "[]" {
		t.Errorf("got the answer %q, want []", body)
	}
	if rest, err := io.ReadAll(br); err != nil || len(rest) > 0 {
		t.Errorf("got %q and the error %v after the answer, want the end of the connection", rest, err)
	}
}

// Once a poll has been read, read-timeout no longer applies to it.
func TestFastPathPollOutlastsReadTimeout(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	const timeout = time.Millisecond
	b, conn, release := startWithHeldAnswer(t)
	b.setLimits(func(l *settings.Limits) { l.ReadTimeout = timeout })
	poll := []byte(rawRequest(connectBody("1", "x")))
	b.inLoops(func(l *fastLoop) {
		if c := l.first; c != nil { // Both parts come in one turn of the loop, so the timeout cannot pass between them.
			c.handleRequest(poll[:40])
			c.handleRequest(poll)
		}
	})
	b.until("the loop's clock has passed the timeout", func() bool {
		passed := true
		b.inLoops(func(l *fastLoop) { passed = passed && (l.first == nil || l.since(l.first.began) > timeout) })
		return passed
	})
	b.syncLoops() // A loop handles its deadlines at the end of a turn.
	if n := b.fast.len(); n != 1 {
		t.Fatalf("got %d connections on the fast path, want that of the poll", n)
	}
	release()
	if _, body := httpAnswer(t, bufio.NewReader(conn)); body != "[]" {
		t.Errorf("got the answer %q, want []", body)
	}
}

// A connection with a partial head can be evicted, and one loop closes an idle connection when another needs room.
func TestFastPathMakesRoom(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	cfg := quickConfig()
	cfg.MaxConns = 1
	b := startWithComets(t, cfg, newFakeComet(t, "a", answerOK))
	half := b.connection()
	io.WriteString(half, "POST /cometd HT")
	b.until("half a head is read", func() bool {
		reads := make(chan bool, len(b.fast.loops))
		b.fast.postToLoops(func(l *fastLoop) { reads <- l.first != nil && l.first.state == clientReading })
		some := false
		for range b.fast.loops {
			some = <-reads || some
		}
		return some
	})
	if err := getsAppResponse(t, b.connection()); err != nil {
		t.Errorf("there is no room: %v", err)
	}
	isClosedByPeer(t, half)

	a := newFakeComet(t, "a", answerOK)
	cfg = quickConfig()
	cfg.Limits.Comet.MaxConns, cfg.Limits.MaxIdleTime = 1, time.Hour
	b = startWithComets(t, cfg, a)
	for i := range 2 * len(b.fast.loops) {
		conn := b.connection()
		conn.SetDeadline(time.Now().Add(20 * time.Second))
		postRaw(t, conn, publishBody(fmt.Sprint(i), "x"))
		httpAnswer(t, bufio.NewReader(conn))
		b.until("one connection to the comet is left", func() bool { return resourcesOf(b.comet(a)).pool.NumConns() <= 1 })
	}
}

// A request that finds its comet at a limit leaves the fast path and counts once against requests-per-ip.
func TestFastPathCountsARequestOnce(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	const others = 25
	free := make(chan struct{})
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		<-free
		answerOK(w, r)
	})
	cfg := quickConfig()
	cfg.Comets, cfg.Keys = []string{a.url()}, Keys{ClientID: true, IP: true}
	cfg.RequestsPerIP = 10 // with what is saved up in 2 s, 21 at once
	cfg.Limits.Comet.MaxWaiting, cfg.Limits.Comet.MaxQueue, cfg.Limits.QueueTime = 1, others, time.Minute
	balancer, err := New(cfg, nil)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	balancer.admission = newAdmission(func() time.Time { return now })
	b := startBalancer(t, balancer)
	b.until("ready", b.Ready)
	for _, l := range b.fast.loops {
		b.until("the loops run", func() bool { return l.events.Post(func() {}) })
	}
	answers := make(chan string, 1+others)
	send := func() {
		conn, err := net.Dial("tcp", b.addr)
		if err != nil {
			answers <- err.Error()
			return
		}
		defer conn.Close()
		io.WriteString(conn, rawRequest(publishBody("1", "x")))
		conn.SetReadDeadline(time.Now().Add(20 * time.Second))
		if res, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil {
			answers <- err.Error()
		} else {
			body, _ := io.ReadAll(res.Body)
			answers <- string(body)
		}
	}
	go send()
	b.untilFast("one waits", func(c *fastConn) bool { return c.state == clientForwarded })
	for range others {
		go send()
	}
	b.until("the others have left the lane", func() bool { return testutil.ToFloat64(b.fast.metrics.exits[exitLimit]) == others })
	close(free)
	in := 0
	for range 1 + others {
		if strings.Contains(<-answers, `"successful":true`) {
			in++
		}
	}
	if in != 21 {
		t.Errorf("%d requests passed, not 21", in)
	}
}
