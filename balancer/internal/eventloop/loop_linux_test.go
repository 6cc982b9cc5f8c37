package eventloop

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
	"golang.org/x/sys/unix"
)

func TestMain(m *testing.M) { testenv.Main(m) }

// handlerFunc is a Handler.
type handlerFunc func(s *Socket, e Events)

func (f handlerFunc) Ready(s *Socket, e Events) { f(s, e) }

// startLoop is a loop that runs until the test ends, or until stop has returned.
func startLoop(t testing.TB) (l *Loop, stop func()) {
	t.Helper()
	ls := New(1)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- ls.Run(ctx) }()
	done := false
	stop = func() {
		if done {
			return
		}
		done = true
		cancel()
		if err := errors.Join(<-ended, l.ConsistencyCheck()); err != nil {
			t.Errorf("Run: %v", err)
		}
	}
	t.Cleanup(stop)
	l = ls.Next()
	testenv.Until(t, 20*time.Second, "the loop runs", func() bool { return l.Post(func() {}) })
	return l, stop
}

// do runs a function in the loop, waits for it, and checks the invariants.
func do(t testing.TB, l *Loop, what func()) {
	t.Helper()
	done := make(chan struct{})
	if !l.Post(func() {
		defer close(done)
		what()
		if err := l.ConsistencyCheck(); err != nil {
			t.Errorf("the loop is inconsistent: %v", err)
		}
	}) {
		t.Fatal("the loop does not run")
	}
	receive(t, done, "the loop's turn")
}

func receive[T any](t testing.TB, c <-chan T, what string) T {
	t.Helper()
	return testenv.Receive(t, 20*time.Second, what, c)
}

// adopted is a socket in the loop, and its other side.
func adopted(t testing.TB, l *Loop, h Handler) (client *net.TCPConn, s *Socket) {
	t.Helper()
	client, server := testenv.TCPPair(t)
	s = new(Socket)
	do(t, l, func() {
		if err := l.Adopt(s, server, h); err != nil {
			t.Errorf("Adopt: %v", err)
		}
	})
	return client, s
}

// peer is the other side of a socket.
type peer interface {
	net.Conn
	CloseWrite() error
}

// adopter makes a socket of one kind in the loop, and its other side.
type adopter func(testing.TB, *Loop, Handler) (peer, *Socket)

// carried returns what to read and write on a released connection. sec is the socket's TLS, if any.
func carried(sec *TLS, conn net.Conn) net.Conn {
	if sec == nil {
		return conn
	}
	sec.SetConn(conn)
	return sec
}

// rejoin takes a released connection back into the loop.
func rejoin(l *Loop, s *Socket, sec *TLS, conn net.Conn, h Handler) error {
	err := l.Adopt(s, conn.(*net.TCPConn), h)
	if err == nil && sec != nil {
		s.UseTLS(sec)
	}
	return err
}

// everyKind runs a test with sockets that speak TLS, and with those that do not.
func everyKind(t *testing.T, test func(t *testing.T, adopted adopter)) {
	t.Run("plain", func(t *testing.T) {
		test(t, func(t testing.TB, l *Loop, h Handler) (peer, *Socket) { return adopted(t, l, h) })
	})
	t.Run("TLS", func(t *testing.T) {
		test(t, func(t testing.TB, l *Loop, h Handler) (peer, *Socket) { return adoptedTLS(t, l, h) })
	})
}

// echo writes what it reads.
type echo struct {
	buffer []byte // reused, so that echoing allocates nothing
	rest   []byte // the part of it that is not written yet
}

func (h *echo) Ready(s *Socket, e Events) {
	for {
		if len(h.rest) > 0 {
			n, err := s.Write(h.rest)
			h.rest = h.rest[n:]
			if err != nil {
				return
			}
		}
		p := s.Loop().Scratch()
		n, err := s.Read(p)
		switch {
		case errors.Is(err, ErrAgain):
			return
		case err != nil:
			s.Close()
			return
		}
		h.buffer = append(h.buffer[:0], p[:n]...)
		h.rest = h.buffer
	}
}

// Everything comes back, in pieces as a slow reader takes them.
func TestLoopEchoes(t *testing.T) { everyKind(t, testEchoes) }

func testEchoes(t *testing.T, adopted adopter) {
	l, _ := startLoop(t)
	client, s := adopted(t, l, &echo{})
	sent := bytes.Repeat([]byte("0123456789abcdef"), 1<<17)
	go client.Write(sent)
	got := make([]byte, len(sent))
	if _, err := io.ReadFull(client, got); err != nil || !bytes.Equal(got, sent) {
		t.Fatalf("read back: %v, equal %v", err, bytes.Equal(got, sent))
	}
	client.Close()
	for open := true; open; {
		do(t, l, func() { open = s.Open() })
	}
}

func TestLoopDials(t *testing.T) {
	l, _ := startLoop(t)
	ln := testenv.Listen(t)
	addr := ln.Addr().(*net.TCPAddr).AddrPort()
	told := make(chan Events, 10)
	dial := func() (s *Socket, err error) {
		s = new(Socket)
		do(t, l, func() { err = l.Dial(s, addr, nil, handlerFunc(func(_ *Socket, e Events) { told <- e })) })
		return s, err
	}
	s, err := dial()
	if err != nil {
		t.Fatal(err)
	}
	if e := receive(t, told, "the connection"); e&Writable == 0 || e&Hangup != 0 {
		t.Fatalf("connected: told %b", e)
	}
	other, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	do(t, l, func() { s.Write([]byte("x")); s.CloseWrite() })
	if b, err := io.ReadAll(other); string(b) != "x" || err != nil {
		t.Fatalf("read %q, %v", b, err)
	}
	do(t, l, s.Abort)
	ln.Close()
	if s, err = dial(); err == nil {
		for e := Events(0); e&Hangup == 0; {
			e = receive(t, told, "the refusal")
		}
		do(t, l, func() { err = s.Err(); s.Close() })
	}
	if !errors.Is(err, syscall.ECONNREFUSED) {
		t.Fatalf("refused: %v", err)
	}
}

// A released socket is an ordinary net.Conn, and can be adopted again.
func TestLoopGivesBack(t *testing.T) { everyKind(t, testGivesBack) }

func testGivesBack(t *testing.T, adopted adopter) {
	l, _ := startLoop(t)
	told := make(chan Events, 10)
	client, s := adopted(t, l, handlerFunc(func(_ *Socket, e Events) { told <- e }))
	sec := s.tls
	for range 3 {
		var conn net.Conn
		var err error
		do(t, l, func() { conn, err = s.Release() })
		if err != nil {
			t.Fatal(err)
		}
		client.Write([]byte("ping"))
		got := make([]byte, 4)
		if _, err := io.ReadFull(carried(sec, conn), got); err != nil || string(got) != "ping" {
			t.Fatalf("read %q, %v", got, err)
		}
		if conn.RemoteAddr().String() != client.LocalAddr().String() {
			t.Fatalf("remote address %v", conn.RemoteAddr())
		}
		do(t, l, func() { err = rejoin(l, s, sec, conn, handlerFunc(func(_ *Socket, e Events) { told <- e })) })
		if err != nil {
			t.Fatal(err)
		}
		do(t, l, func() {}) // the Readable event that TLS gets on joining is over
		for len(told) > 0 {
			<-told
		}
		client.Write([]byte("again"))
		for e := Events(0); e&Readable == 0; {
			e = receive(t, told, "what came")
		}
		do(t, l, func() {
			if n, err := s.Read(l.Scratch()); string(l.Scratch()[:n]) != "again" || err != nil {
				t.Errorf("read %q, %v", l.Scratch()[:n], err)
			}
		})
	}
}

// Closes and half-closes are reported. A closed socket gets no events of the next socket in its slot.
func TestLoopTellsOfHangups(t *testing.T) { everyKind(t, testHangups) }

func testHangups(t *testing.T, adopted adopter) {
	l, _ := startLoop(t)
	told := make(chan Events, 10)
	client, s := adopted(t, l, handlerFunc(func(_ *Socket, e Events) { told <- e }))
	under := client
	if over, is := client.(*tls.Conn); is {
		client.CloseWrite()
		under = over.NetConn().(peer)
	}
	under.CloseWrite()
	for e := Events(0); e&Hangup == 0; {
		e = receive(t, told, "the hang-up")
	}
	do(t, l, s.Close)
	for len(told) > 0 {
		<-told
	}
	other, _ := adopted(t, l, &echo{})
	other.Write([]byte("x"))
	if _, err := io.ReadFull(other, make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	if len(told) > 0 {
		t.Fatal("a closed socket was told of the next one's bytes")
	}
	if _, err := s.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Fatalf("read of a closed socket: %v", err)
	}
}

// A connection is quiet while it is open and nothing comes.
func TestLoopKnowsWhoIsQuiet(t *testing.T) {
	l, _ := startLoop(t)
	told := make(chan Events, 10)
	client, s := adopted(t, l, handlerFunc(func(_ *Socket, e Events) { told <- e }))
	var quiet bool
	do(t, l, func() { quiet = s.Quiet() })
	if !quiet {
		t.Fatal("an idle connection is not quiet")
	}
	client.CloseWrite()
	for e := Events(0); e&Hangup == 0; {
		e = receive(t, told, "the hang-up")
	}
	do(t, l, func() { quiet = s.Quiet() })
	if quiet {
		t.Fatal("quiet after the end")
	}
}

// The kernel knows nothing of the bytes that TLS has already decrypted.
func TestSocketWithBufferedTLSDataIsNotQuiet(t *testing.T) {
	l, _ := startLoop(t)
	client, s := adoptedTLS(t, l, handlerFunc(func(*Socket, Events) {}))
	do(t, l, func() {
		if !s.Quiet() {
			t.Error("an idle connection is not quiet")
		}
		client.Write([]byte("ab"))
		var got []byte
		for end := time.Now().Add(20 * time.Second); len(got) < 2 && time.Now().Before(end); {
			if s.Quiet() && len(got) == 1 {
				t.Error("the socket is quiet with a byte left")
			}
			one := make([]byte, 1)
			n, _ := s.Read(one)
			got = append(got, one[:n]...)
		}
		if quiet := s.Quiet(); string(got) != "ab" || !quiet {
			t.Errorf("read %q, and quiet: %v, want all bytes and then quiet", got, quiet)
		}
	})
}

// When the loop ends, it notifies every handler, closes every socket and refuses new work.
func TestLoopEnds(t *testing.T) { everyKind(t, testEnds) }

func testEnds(t *testing.T, adopted adopter) {
	l, stop := startLoop(t)
	var ended atomic.Int32
	var clients []peer
	for range 3 {
		client, _ := adopted(t, l, handlerFunc(func(_ *Socket, e Events) {
			if e&Ended != 0 {
				ended.Add(1)
			}
		}))
		clients = append(clients, client)
	}
	stop()
	if n := ended.Load(); n != 3 {
		t.Fatalf("%d were told of the end, want 3", n)
	}
	for _, c := range clients {
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Fatalf("the connection was left open: %v", err)
		}
	}
	if l.Post(func() {}) {
		t.Fatal("a loop that has ended takes calls")
	}
}

// A busy loop yields to other goroutines, and runs each goroutine's posted calls in order.
func TestLoopPosts(t *testing.T) { everyKind(t, testPosts) }

func testPosts(t *testing.T, adopted adopter) {
	l, _ := startLoop(t)
	client, _ := adopted(t, l, &echo{})
	go func() { // never idle
		for b := make([]byte, 1024); ; {
			if _, err := client.Write(b); err != nil {
				return
			}
			if _, err := io.ReadFull(client, b); err != nil {
				return
			}
		}
	}()
	const each = 2000
	done := make(chan bool, 4)
	for range cap(done) {
		go func() {
			next, ok := 0, true
			last := make(chan struct{})
			for i := range each {
				l.Post(func() {
					ok = ok && next == i
					next++
					if next == each {
						close(last)
					}
				})
			}
			<-last
			done <- ok
		}()
	}
	for range cap(done) {
		if !receive(t, done, "the calls") {
			t.Fatal("calls of one goroutine were made out of order")
		}
	}
	client.Close()
}

func TestLoopRefusesBeforeRun(t *testing.T) {
	l := New(1).Next()
	_, server := testenv.TCPPair(t)
	if err := l.Adopt(new(Socket), server, &echo{}); !errors.Is(err, ErrNoLoop) {
		t.Fatalf("Adopt: %v", err)
	}
	if err := l.Dial(new(Socket), netip.MustParseAddrPort("127.0.0.1:1"), nil, &echo{}); !errors.Is(err, ErrNoLoop) {
		t.Fatalf("Dial: %v", err)
	}
	if l.Post(func() {}) {
		t.Fatal("a loop that does not run takes calls")
	}
}

// What a loop does for each request allocates nothing.
func TestLoopAllocatesNothing(t *testing.T) { everyKind(t, testAllocatesNothing) }

func testAllocatesNothing(t *testing.T, adopted adopter) {
	l, _ := startLoop(t)
	client, s := adopted(t, l, &echo{})
	do(t, l, func() { l.Timeouts(time.Minute) })
	b, over := make([]byte, 16), make(chan struct{}, 1)
	n := testing.AllocsPerRun(100, func() {
		client.Write(b)
		io.ReadFull(client, b)
		l.Post(func() { l.Timeouts(time.Minute).Set(s); over <- struct{}{} })
		<-over // rounds do not overlap, so each has the same reads
	})
	most := 1.0 // the closure
	if _, is := client.(*tls.Conn); is {
		most += 4 // package tls allocates for each read of its transport: the client's one, and echo's three
	}
	if n > most && !testenv.Race {
		t.Fatalf("%v allocations for each", n)
	}
}

// A request and its answer, with a deadline for each, as a client sees them.
func BenchmarkEcho(b *testing.B) {
	l, _ := startLoop(b)
	h := &echo{}
	client, _ := adopted(b, l, handlerFunc(func(s *Socket, e Events) {
		h.Ready(s, e)
		l.Timeouts(time.Minute).Set(s)
	}))
	request := make([]byte, 256)
	for b.Loop() {
		client.Write(request)
		if _, err := io.ReadFull(client, request); err != nil {
			b.Fatal(err)
		}
	}
}

// An accepted call runs, even if it is posted as the loop ends.
func TestLoopPostsAtItsEnd(t *testing.T) { everyKind(t, testPostsAtItsEnd) }

func testPostsAtItsEnd(t *testing.T, adopted adopter) {
	l, stop := startLoop(t)
	depth, made := 0, 0
	var again func()
	again = func() {
		made++
		if depth < 3 && l.Post(again) {
			depth++
		}
	}
	taken := false
	adopted(t, l, handlerFunc(func(_ *Socket, e Events) {
		if e&Ended != 0 {
			taken = l.Post(again)
		}
	}))
	stop()
	if !taken || made != depth+1 || depth != 3 {
		t.Errorf("taken %v and %d, made %d", taken, depth, made)
	}
}

func TestLoopClosesWhatItAdoptsAtItsEnd(t *testing.T) {
	t.Parallel()
	l, stop := startLoop(t)
	client, server := testenv.TCPPair(t)
	var isTold bool
	adoptLate := func() {
		if err := l.Adopt(new(Socket), server, handlerFunc(func(_ *Socket, e Events) { isTold = e&Ended != 0 })); err != nil {
			t.Errorf("Adopt: %v", err)
		}
	}
	adopted(t, l, handlerFunc(func(_ *Socket, e Events) {
		if e&Ended != 0 {
			l.Post(adoptLate)
		}
	}))
	stop()
	client.SetDeadline(time.Now().Add(20 * time.Second))
	if _, err := client.Read(make([]byte, 1)); !errors.Is(err, io.EOF) || !isTold {
		t.Errorf("the peer reads %v, and the handler was told: %v, want an end for both", err, isTold)
	}
}

// Dialled sockets have the same options as those of package net, and Abort sends a reset.
func TestLoopDialsAsNet(t *testing.T) {
	l, _ := startLoop(t)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	stands := make(chan struct{}, 10)
	s := new(Socket)
	do(t, l, func() {
		if err := l.Dial(s, ln.Addr().(*net.TCPAddr).AddrPort(), nil, handlerFunc(func(*Socket, Events) { stands <- struct{}{} })); err != nil {
			t.Error(err)
		}
	})
	receive(t, stands, "the connection")
	other, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	for _, o := range []struct {
		what          string
		level, option int
		want          int
	}{
		{"TCP_NODELAY", unix.IPPROTO_TCP, unix.TCP_NODELAY, 1},
		{"SO_KEEPALIVE", unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1},
		{"TCP_KEEPIDLE", unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, 15},
		{"TCP_KEEPINTVL", unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, 15},
	} {
		got := -1
		do(t, l, func() {
			_ = s.Control(func(fd uintptr) { got, err = unix.GetsockoptInt(int(fd), o.level, o.option) })
		})
		if err != nil || got != o.want {
			t.Errorf("%s is %d, %v; want %d", o.what, got, err, o.want)
		}
	}
	do(t, l, s.Abort)
	other.SetReadDeadline(time.Now().Add(20 * time.Second))
	if _, err := io.ReadAll(other); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("aborted: %v", err)
	}
}

func TestLoopsAcceptCallsOnceStarted(t *testing.T) {
	loops := New(4)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- loops.Run(ctx) }()
	loops.WaitStarted()
	for i, l := range loops.All() {
		if !l.Post(func() {}) {
			t.Errorf("loop %d refused a call", i)
		}
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// A handler can see which later sockets in the batch are readable.
func TestLoopPending(t *testing.T) { everyKind(t, testPending) }
