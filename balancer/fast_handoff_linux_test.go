package balancer

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fasthttp/websocket"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/valyala/fasthttp"
	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/limit"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/internal/net/workerpool"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// A handoff that the server never takes over releases its permit and its comet connection, once.
func TestHandoffReleasesPriorAttempt(t *testing.T) {
	g := limit.NewPermits(func() *limit.PermitLimits { return &limit.PermitLimits{} })
	for range 2 {
		p, _ := poolOf(t)
		w := connOf(t, p)
		room, _ := g.TryAcquire(limit.ForPoll)
		counted := loadCount{busy: new(atomic.Int64)}
		counted.add(1)
		v := &handoff{prior: &priorAttempt{permit: room, cometConn: w, counted: counted}}
		v.freePriorAttempt()
		v.freePriorAttempt()
		if n := g.Conns() + counted.busy.Load(); n != 0 || p.NumConns() != 0 {
			t.Errorf("%d use the comet, %d connections", n, p.NumConns())
		}
		room, _ = g.TryAcquire(limit.ForPoll)
		v = &handoff{prior: &priorAttempt{permit: room}} // it failed
		v.freePriorAttempt()
		if n := g.Conns(); n != 0 {
			t.Errorf("%d use the comet", n)
		}
	}
}

// blockingJob reads until it needs more than the fast path has buffered.
type blockingJob struct {
	t     *testing.T
	ended chan struct{}
	began chan time.Time
}

func (b blockingJob) Run(w *workerpool.Worker) {
	v := &handoff{worker: w, unread: []byte("ab")}
	for i, want := range []bool{true, true, false} {
		if n, ok, err := v.readBuffered(nil, make([]byte, 1)); ok != want || err != nil || (n > 0) != want {
			b.t.Errorf("read %d: %d, %v, %v", i, n, ok, err)
		}
	}
	b.began <- time.Now()
	<-b.ended
}

// A connection that blocks on the rest of its request frees its worker at once.
func TestHandoffFreesItsWorker(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		var workers workerpool.Pool
		n := 10 * runtime.GOMAXPROCS(0)
		b := blockingJob{t, make(chan struct{}), make(chan time.Time, n)}
		at := time.Now()
		for range n {
			workers.Submit(b)
		}
		for range n {
			if late := (<-b.began).Sub(at); late > 0 {
				t.Errorf("one begins after %v", late)
			}
		}
		close(b.ended)
		workers.Close()
	})
}

// With no file descriptor left, a request that leaves its loop is still answered: by the comet if a connection exists,
// and otherwise by the balancer.
func TestFastPathLeftWithoutFiles(t *testing.T) {
	needsFastPath(t)
	testenv.Alone(t, testLeftWithoutFiles)
}

// No descriptor may become free during this test. The balancer would dial with it, and the comet, which is in
// the same process, would have none to accept the connection.
func testLeftWithoutFiles(t *testing.T) {
	long := strings.Repeat("x", upstream.MaxLoopAnswer)
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if strings.Contains(string(body), "at-length") {
			w.Header().Set("Content-Length", fmt.Sprint(len(long)))
			io.WriteString(w, long)
			return
		}
		io.WriteString(w, "[]")
	})
	cfg := quickConfig()
	cfg.CheckInterval, cfg.RecheckInterval = time.Hour, time.Hour
	b := startWithComets(t, cfg, a)
	conn := b.connection()
	conn.SetDeadline(time.Now().Add(20 * time.Second))
	br := bufio.NewReader(conn)
	ask := func(body string) string {
		t.Helper()
		io.WriteString(conn, rawRequest(body))
		res, got := httpAnswer(t, br)
		if res.StatusCode != http.StatusOK {
			t.Fatalf("answered %d %q", res.StatusCode, got)
		}
		return got
	}
	ask(publishBody("1", "x"))
	b.until("both ends of the check's connection are closed", func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		return len(a.conns) == 1 && socketsTo(t, a.addr) == 1
	})
	back := testenv.TakeFiles(t)
	for range 10 { // more often than there are reserved descriptors
		got := ask(handshakeBody)
		if !strings.Contains(got, "503::no_comet") || !strings.Contains(got, `"reconnect":"handshake"`) {
			t.Fatalf("a handshake is answered %q", got)
		}
		if got := ask(publishBody("2", "x")); got != "[]" {
			t.Fatalf("a publish is answered %q", got)
		}
	}
	if got := ask(publishBody("at-length", "x")); got != long {
		t.Errorf("an answer of %d bytes, want %d", len(got), len(long))
	}
	back()
	if n := b.scrape("lane_exits_total", "reason=handshake"); n != 10 {
		t.Errorf("%v handshakes have left the lane", n)
	}
	if got := ask(publishBody("3", "x")); got != "[]" {
		t.Errorf("afterwards a publish is answered %q", got)
	}
	if n := resourcesOf(b.comet(a)).permits.Conns(); n != 0 {
		t.Errorf("%d connections are in use", n)
	}
}

// socketsTo counts this process's open sockets whose peer is addr, an IPv4 address with a port.
func socketsTo(t *testing.T, addr string) (n int) {
	t.Helper()
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range open {
		fd, err := strconv.Atoi(e.Name())
		if err != nil {
			t.Fatal(err)
		}
		peer, _ := unix.Getpeername(fd) // nil for all but connected sockets
		if p, ok := peer.(*unix.SockaddrInet4); ok && netip.AddrPortFrom(netip.AddrFrom4(p.Addr), uint16(p.Port)).String() == addr {
			n++
		}
	}
	return n
}

// A fleet change just before a request begins to wait still wakes it.
func TestFleetChangeBeforeTheWait(t *testing.T) {
	t.Parallel()
	b, _ := startWithoutComet(t, longWaitConfig())
	rq := &request{conf: b.snapshot(), ctx: &fasthttp.RequestCtx{}}
	rq.idempotency = notIdempotent
	if why := b.waitOrPark(rq, time.Now().Add(time.Second), &fleet.Snapshot{}); why != waitFleetChanged {
		t.Errorf("in its goroutine it waits until %v", why)
	}
	needsFastPath(t)
	io.WriteString(b.connection(), rawRequest(handshakeBody))
	for what, happens := range map[string]func(*fastLoop, *parkedRequest){
		"news":               func(_ *fastLoop, p *parkedRequest) { p.seen = &fleet.Snapshot{} },
		"the balancer stops": func(l *fastLoop, _ *parkedRequest) { l.stopping = true },
	} {
		b.untilFast("it waits", func(c *fastConn) bool { return c.state == clientParked })
		waited := b.fast.metrics.exits[exitWaited]
		before := testutil.ToFloat64(waited)
		b.inLoops(func(l *fastLoop) {
			if c := l.first; c != nil {
				p := c.parked
				c.unpark()
				happens(l, p)
				c.park(p)
				l.stopping = false
			}
		})
		if testutil.ToFloat64(waited) != before+1 {
			t.Errorf("%s: it waits on", what)
		}
	}
}

func TestParkedRequestIsLoggedIfItsClientLeaves(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	cfg := quickConfig()
	cfg.AccessLog = filepath.Join(t.TempDir(), "access.log")
	cfg.Limits.Hold = time.Minute
	b, _ := startWithoutComet(t, cfg)
	conn := b.connection()
	io.WriteString(conn, rawRequest(`[{"channel":"/meta/handshake","version":"1.0"}]`))
	b.untilFast("it waits", func(c *fastConn) bool { return c.state == clientParked })
	conn.Close()
	b.until("the access log has the request", func() bool {
		log, _ := os.ReadFile(cfg.AccessLog)
		return strings.Contains(string(log), "/cometd")
	})
}

// returningClients are more than the 144 that a silent server gets.
const returningClients = 160

// gatedFleet has a victim, and a survivor that serves nothing until open is called.
func gatedFleet(t *testing.T, serve http.HandlerFunc) (b *testBalancer, victim, survivor *fakeComet, open func()) {
	needsFastPath(t)
	gate := make(chan struct{})
	open = sync.OnceFunc(func() { close(gate) })
	victim = newBayeuxComet(t, "victim")
	survivor = newFakeComet(t, "survivor", func(w http.ResponseWriter, r *http.Request) {
		<-gate
		serve(w, r)
	})
	b = runBalancer(t, crowdConfig(), gossipOf(victim, survivor))
	t.Cleanup(open)
	return b, victim, survivor, open
}

// awaitQueue waits until each client has a place at the survivor, or waits for one in its event loop.
func (r *testBalancer) awaitQueue(survivor *fakeComet, exit string) {
	r.t.Helper()
	var s limit.PlacesStatus
	r.until("all have reserved a place", func() bool {
		s = resourcesOf(r.comet(survivor)).handshakes.Status()
		return s.Waiting > 0 && s.Waiting+survivor.requests() == returningClients && int(r.fast.parked.Load()) == s.Waiting
	})
	if got := int(r.scrape("lane_exits_total", "reason="+exit)); got > returningClients-s.Waiting {
		r.t.Errorf("%d have visited the handler, although %d of %d wait", got, s.Waiting, returningClients)
	}
}

func TestReturningWebSocketsWaitInTheirLoop(t *testing.T) {
	testenv.NeedFiles(t)
	t.Parallel()
	b, victim, survivor, open := gatedFleet(t, bayeuxSocket(sticky.NewTag))
	// The last client shares the first one's address. That keeps it at the end of the queue, also when the server gets more places.
	const last = returningClients - 1
	var conns []*websocket.Conn
	for i := range returningClients {
		conn := b.dial("/cometd", b.cookieOf(victim), fromClient(i%last))
		writeSocket(t, conn, "2", "/meta/connect", askSocket(t, conn, "1", "/meta/handshake", "").ClientID)
		conns = append(conns, conn)
	}
	b.admission.expectReturns(returningClients)
	victim.kill()
	b.untilState(victim, lifecycle.Down) // until then, a handshake may be routed to it
	arrived := func() int { return resourcesOf(b.comet(survivor)).handshakes.Status().Waiting + survivor.requests() }
	for i, conn := range conns {
		readReply(t, conn)
		if i == 1 || i == last { // The first client must get a place, and the last one must find all others there.
			b.until("the earlier clients have arrived", func() bool { return arrived() == i })
		}
		writeSocket(t, conn, "3", "/meta/handshake", "")
	}
	b.awaitQueue(survivor, "moved")
	conns[last].Close()
	b.until("the one that has left is forgotten", func() bool { return arrived() == last })
	open()
	for _, conn := range conns[:last] {
		if r := readReply(t, conn); !r.Successful {
			t.Errorf("the handshake was answered with %+v", r)
		}
	}
}

func TestReturningPollersWaitInTheirLoop(t *testing.T) {
	testenv.NeedFiles(t)
	t.Parallel()
	b, _, survivor, open := gatedFleet(t, answerOK)
	b.admission.expectReturns(returningClients)
	var all sync.WaitGroup
	var admitted atomic.Int64
	for i := range returningClients {
		all.Go(func() {
			if got, err := b.do(http.MethodPost, "/cometd", handshakeMessage, b.cookieOf(survivor), fromClient(i)); err == nil && wasAdmitted(t, got.body) {
				admitted.Add(1)
			}
		})
	}
	b.awaitQueue(survivor, "handshake")
	open()
	all.Wait()
	if admitted.Load() != returningClients || survivor.requests() != returningClients {
		t.Errorf("%d were admitted, with %d requests to the server", admitted.Load(), survivor.requests())
	}
}
