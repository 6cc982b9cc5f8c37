package park

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/net/netpoll"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

func TestMain(m *testing.M) { testenv.Main(m) }

// patience is how long a test waits for what must happen, even on a busy machine.
const patience = 2 * time.Minute

// site is an HTTP server whose connections are parked: /hold is held until the test answers
// it, anything else is answered with its path.
type site struct {
	t      testing.TB
	pool   *Pool
	server *fasthttp.Server
	addr   string
	under  string       // without the way by which clients come over TLS
	letGo  atomic.Int32 // how often the HTTP server has let go of a connection
	held   chan *visit
	end    func() // ends the poller, and waits
}

// visit is a request to /hold.
type visit struct {
	began  time.Time
	conn   *Conn
	last   bool
	over   bool // was completed before it was parked
	hungUp chan struct{}
}

func (v *visit) Park(ctx *fasthttp.RequestCtx, c *Conn) bool {
	v.conn, v.last = c, c.CloseAfter(ctx)
	return !v.over
}
func (v *visit) ClientGone()      { v.hungUp <- struct{}{} }
func (v *visit) Since() time.Time { return v.began }

func (v *visit) answer(body string) { v.answerWithin(body, patience) }

func (v *visit) answerWithin(body string, timeout time.Duration) {
	response := fmt.Appendf(nil, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
	n, err := v.conn.TryWrite(response)
	switch {
	case errors.Is(err, netpoll.ErrAgain):
		go func() { v.conn.Answered(v.conn.Finish(response[n:], timeout) != nil || v.last) }()
	default:
		v.conn.Answered(v.last || err != nil)
	}
}

func startSite(t testing.TB, idle time.Duration) *site {
	t.Helper()
	ln, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	poller := netpoll.New()
	s := &site{t: t, pool: New(poller), addr: ln.Addr().String(), held: make(chan *visit, 10)}
	s.server = &fasthttp.Server{
		IdleTimeout: idle, ReduceMemoryUsage: true, KeepHijackedConns: true, CloseOnShutdown: true,
		ConnState: func(_ net.Conn, state fasthttp.ConnState) {
			if state == fasthttp.StateClosed {
				s.letGo.Add(1)
			}
		},
		Handler: func(ctx *fasthttp.RequestCtx) {
			switch path := string(ctx.Path()); path {
			case "/hold":
				ctx.SetBodyString("of the handler") // which nobody must see
				v := &visit{began: time.Now(), hungUp: make(chan struct{}, 10)}
				if c := ConnOf(ctx); c != nil && c.Park(ctx, v) {
					s.held <- v
					return
				}
				ctx.SetBodyString("not held")
			case "/over":
				if ConnOf(ctx).Park(ctx, &visit{began: time.Now(), over: true}) {
					t.Error("held what is over")
				}
				ctx.SetBodyString("over")
			default:
				ctx.SetBodyString(path)
			}
		},
	}
	ctx, cancel := context.WithCancel(t.Context())
	ran, served := make(chan error, 1), make(chan error, 1)
	go func() { ran <- poller.Run(ctx) }()
	s.under = s.addr
	if overTLS(t) {
		ln, s.addr = netpoll.NewTLSListener(ln, certificate(t)), tlstest.Stunnel(t, s.addr)
	}
	wrapped := s.pool.Listener(s.server, ln)
	go func() { served <- s.server.Serve(wrapped) }()
	ended := false
	s.end = func() {
		if ended {
			return
		}
		ended = true
		cancel()
		if err := <-ran; err != nil {
			t.Error(err)
		}
	}
	t.Cleanup(func() {
		empty := s.pool.Close()
		s.pool.Abort()
		<-empty
		s.pool.Wait()
		s.end()
		if err := s.server.Shutdown(); err != nil {
			t.Error(err)
		}
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	probe, _ := testenv.TCPPair(t) // Any socket will do, and the pool should not see it.
	s.await("the poller to run", func(Stats) bool { _, ok := poller.Conn(probe); return ok })
	return s
}

// await waits until the connections are as they are to be. What it sees on the way must be
// consistent, too.
func (s *site) await(what string, ok func(Stats) bool) {
	s.t.Helper()
	testenv.Until(s.t, patience, what, func() bool {
		holds := ok(s.pool.Stats())
		if err := s.pool.ConsistencyCheck(); err != nil {
			s.t.Fatalf("%s: %v", what, err)
		}
		return holds
	}, func() string { return fmt.Sprintf("%+v", s.pool.Stats()) })
}

func (s *site) take() *visit {
	s.t.Helper()
	select {
	case v := <-s.held:
		return v
	case <-time.After(patience):
		s.t.Fatal("not held")
		return nil
	}
}

// browser is a client's connection.
type browser struct {
	*net.TCPConn
	r *bufio.Reader
	t testing.TB
}

func (s *site) connect() *browser {
	s.t.Helper()
	conn, err := net.Dial("tcp4", s.addr)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(patience))
	return &browser{conn.(*net.TCPConn), bufio.NewReader(conn), s.t}
}

func (b *browser) ask(paths ...string) {
	b.t.Helper()
	var all strings.Builder
	for _, p := range paths {
		all.WriteString("GET " + p + " HTTP/1.1\r\nHost: x\r\n\r\n")
	}
	if _, err := io.WriteString(b, all.String()); err != nil {
		b.t.Fatal(err)
	}
}

func (b *browser) hear(want string) {
	b.t.Helper()
	var resp fasthttp.Response
	if err := resp.Read(b.r); err != nil {
		b.t.Fatalf("%s: %v", want, err)
	}
	if got := string(resp.Body()); got != want {
		b.t.Errorf("got %q, want %q", got, want)
	}
}

func (b *browser) hearEnd() {
	b.t.Helper()
	if rest, err := io.ReadAll(b.r); len(rest) > 0 || err != nil {
		b.t.Errorf("%q %v, want the end", rest, err)
	}
}

// A connection is held, answered, idle, and comes back, again and again.
func TestHeldAndIdle(t *testing.T) {
	t.Parallel()
	s := startSite(t, time.Hour)
	b := s.connect()
	for range 3 {
		b.ask("/hold")
		v := s.take()
		s.await("held", func(n Stats) bool { return n.Held == 1 })
		v.answer("held")
		b.hear("held")
		b.ask("/1", "/2")
		b.hear("/1")
		b.hear("/2")
		s.await("idle", func(n Stats) bool { return n.Idle == 1 && n.Busy == 0 })
	}
}

// What was completed before it was held is answered by its handler.
func TestParkTooLate(t *testing.T) {
	t.Parallel()
	b := startSite(t, time.Hour).connect()
	for range 2 {
		b.ask("/over")
		b.hear("over")
	}
}

// Requests that were sent behind one that is held wait for its answer. They are not
// held: what is behind them would have been read already.
func TestPipelined(t *testing.T) {
	t.Parallel()
	s := startSite(t, time.Hour)
	b := s.connect()
	b.ask("/hold", "/1", "/hold", "/2")
	v := s.take()
	s.await("another request behind it", func(n Stats) bool { return n.Pipelined == 1 })
	v.answer("held")
	b.hear("held")
	b.hear("/1")
	b.hear("not held")
	b.hear("/2")
}

// A client that was held for long is expected to be again.
func TestHeldLong(t *testing.T) {
	t.Parallel()
	s := startSite(t, time.Hour)
	b := s.connect()
	for i, waits := range []time.Duration{0, 2 * Delay, 0} {
		b.ask("/hold")
		v := s.take()
		v.began = time.Now().Add(-waits)
		conn := v.conn
		v.answer("held")
		b.hear("held")
		if waits == 0 && time.Since(v.began) >= Delay {
			continue // a busy machine
		}
		if got, want := conn.HeldLong(), waits > 0; got != want {
			t.Errorf("%d: patient: %t", i, got)
		}
	}
}

// A held request is told of a hang-up, and also when the poller stops.
func TestHungUp(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]func(*site, *browser){
		"closed": func(_ *site, b *browser) { b.Close() },
		"half":   func(_ *site, b *browser) { b.CloseWrite() },
		"behind": func(s *site, b *browser) {
			b.ask("/1")
			s.await("held", func(n Stats) bool { return n.Held == 1 })
			b.Close()
		},
		"ended": func(s *site, _ *browser) { s.end() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSite(t, time.Hour)
			b := s.connect()
			b.ask("/hold")
			v := s.take()
			s.await("held", func(n Stats) bool { return n.Held == 1 })
			leave(s, b)
			select {
			case <-v.hungUp:
			case <-time.After(patience):
				t.Fatal("not told")
			}
			v.conn.Answered(true)
			s.await("gone", func(n Stats) bool { return n == Stats{} })
		})
	}
}

// A large answer goes on for as long as the client takes it, and the connection is closed when
// it does not.
func TestFinish(t *testing.T) {
	t.Parallel()
	large := strings.Repeat("x", 8<<20)
	for _, reads := range []bool{true, false} {
		t.Run(fmt.Sprint("read: ", reads), func(t *testing.T) {
			s := startSite(t, time.Hour)
			b := s.connect()
			b.ask("/hold")
			v := s.take()
			s.await("held", func(n Stats) bool { return n.Held == 1 })
			if !reads {
				v.answerWithin(large, 20*time.Millisecond)
				s.await("closed", func(n Stats) bool { return n == Stats{} })
				return
			}
			v.answer(large)
			b.hear(large)
			b.ask("/1")
			b.hear("/1")
			s.await("answered", func(n Stats) bool { return n.Held == 0 })
		})
	}
}

// Connections that are idle for too long are closed, those that are held are not.
func TestCloseExpired(t *testing.T) {
	t.Parallel()
	s := startSite(t, time.Hour)
	idle, holding := s.connect(), s.connect()
	holding.ask("/hold")
	v := s.take()
	s.await("idle", func(n Stats) bool { return n.Idle == 1 && n.Held == 1 })
	s.pool.CloseExpired(time.Now().Add(time.Second))
	if n := s.pool.Stats().Idle; n != 1 {
		t.Errorf("%d idle before the time", n)
	}
	s.pool.CloseExpired(time.Now().Add(2 * time.Hour))
	idle.hearEnd()
	v.answer("held")
	holding.hear("held")
}

// Without an idle timeout, an idle connection stays for ever.
func TestNoIdleTimeout(t *testing.T) {
	t.Parallel()
	s := startSite(t, 0)
	b := s.connect()
	s.await("idle", func(n Stats) bool { return n.Idle == 1 })
	s.pool.CloseExpired(time.Now().Add(1000 * time.Hour))
	b.ask("/1")
	b.hear("/1")
}

// Without the poller, a connection waits for its requests in its goroutine.
func TestWithoutThePoller(t *testing.T) {
	t.Parallel()
	s := startSite(t, time.Hour)
	s.end()
	b := s.connect()
	for _, path := range []string{"/1", "/2"} {
		b.ask(path)
		b.hear(path)
	}
}

// To make room, those that have been idle longest go first.
func TestEvict(t *testing.T) {
	t.Parallel()
	s := startSite(t, time.Hour)
	first := s.connect()
	s.await("idle", func(n Stats) bool { return n.Idle == 1 })
	second := s.connect()
	s.await("idle", func(n Stats) bool { return n.Idle == 2 })
	if n := s.pool.Evict(2, time.Now().Add(-time.Hour)); n != 0 {
		t.Errorf("%d closed that had been idle for less than an hour", n)
	}
	if n := s.pool.Evict(1, time.Now()); n != 1 {
		t.Errorf("%d closed", n)
	}
	first.hearEnd()
	second.ask("/1")
	second.hear("/1")
	if n := s.pool.Evict(0, time.Now()); n != 0 {
		t.Errorf("%d closed", n)
	}
}

// A connection that has a request is no longer among those that have been idle longest.
func TestRequestRenewsAConnection(t *testing.T) {
	t.Parallel()
	s := startSite(t, time.Hour)
	var all []*browser
	for i := range 3 {
		all = append(all, s.connect())
		s.await("idle", func(n Stats) bool { return n == Stats{Idle: i + 1} })
	}
	all[1].ask("/1")
	all[1].hear("/1")
	if n := s.pool.Evict(2, time.Now()); n != 2 {
		t.Errorf("%d closed, want 2", n)
	}
	all[0].hearEnd()
	all[2].hearEnd()
	all[1].ask("/2")
	all[1].hear("/2")
}

// At the end idle connections are closed at once, and those that are held when they
// have been answered; nothing is idle any more.
func TestClose(t *testing.T) {
	t.Parallel()
	s := startSite(t, time.Hour)
	idle, holding := s.connect(), s.connect()
	holding.ask("/hold")
	v := s.take()
	s.await("idle", func(n Stats) bool { return n.Idle == 1 && n.Held == 1 })
	empty := s.pool.Close()
	idle.hearEnd()
	select {
	case <-empty:
		t.Fatal("one is held")
	default:
	}
	v.answer("held")
	holding.hear("held")
	holding.hearEnd()
	<-empty
	late := s.connect()
	late.ask("/hold")
	late.hear("not held")
}

// With MaxConnsPerIP nothing is parked. The server's own ConnState hook is still called.
func TestListener(t *testing.T) {
	t.Parallel()
	pool := New(netpoll.New())
	ln := &net.TCPListener{}
	if pool.Listener(&fasthttp.Server{MaxConnsPerIP: 1}, ln) != net.Listener(ln) {
		t.Error("parks connections that the server counts")
	}
	var called atomic.Bool
	server := &fasthttp.Server{ConnState: func(net.Conn, fasthttp.ConnState) { called.Store(true) }}
	pool.Listener(server, ln)
	server.ConnState(nil, fasthttp.StateNew)
	if !called.Load() {
		t.Error("the server's hook is not called")
	}
}

// A request that is answered at once, and one that is held, as a client sees them.
func BenchmarkRequests(b *testing.B) {
	b.Run("answered", func(b *testing.B) {
		client := startSite(b, time.Hour).connect()
		client.SetDeadline(time.Time{})
		for b.Loop() {
			client.ask("/1")
			client.hear("/1")
		}
	})
	b.Run("held", func(b *testing.B) {
		s := startSite(b, time.Hour)
		client := s.connect()
		client.SetDeadline(time.Time{})
		for b.Loop() {
			client.ask("/hold")
			s.take().answer("held")
			client.hear("held")
		}
	})
}

// A connection may be closed for being idle just as its next request arrives.
func TestConnectionThatIsNoLongerIdleDoesNotBecomeBusy(t *testing.T) {
	t.Parallel()
	var p Pool
	c := new(Conn)
	if _, ok := p.setBusy(c, time.Now()); ok || c.list != nil {
		t.Errorf("got %v and the list %p, want false and no list", ok, c.list)
	}
}
