package netpoll

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// events is a Handler that says what it was told.
type events chan Events

func (w events) Ready(e Events) { w <- e }

func (w events) next(t *testing.T, what string) Events {
	t.Helper()
	select {
	case e := <-w:
		return e
	case <-time.After(patience):
		t.Fatalf("waited in vain: %s", what)
		return 0
	}
}

// parked is a running set with one connection.
func parked(t *testing.T) (s *Poller, c *Conn, client, server *net.TCPConn) {
	t.Helper()
	s = New()
	running(t, s)
	client, server = testenv.TCPPair(t)
	return s, conn(t, s, server), client, server
}

func conn(t *testing.T, s *Poller, server net.Conn) (c *Conn) {
	t.Helper()
	testenv.Until(t, patience, "the poller to run", func() (ok bool) {
		c, ok = s.Conn(server)
		return ok
	})
	return c
}

// An event of a replaced or cancelled arming is dropped, even if it was already in flight.
func TestEventsOfFormerArmings(t *testing.T) {
	s, p, _, _ := parked(t)
	former, later := make(events, 1), make(events, 1)
	p.Arm(Readable, former)
	slot, generation := p.slot, p.generation
	p.Arm(Readable, later)
	if w := s.disarm(slot, generation); w != nil {
		t.Errorf("it tells %v", w)
	}
	p.Disarm()
	p.Arm(Hangup, later) // in the same slot
	if w := s.disarm(slot, generation); w != nil {
		t.Errorf("after Disarm it tells %v", w)
	}
	if w := s.disarm(p.slot, p.generation); w != later {
		t.Errorf("its own event tells %v", w)
	}
}

// Arming is for one event: what is not read afterwards does not keep the poller awake.
func TestArmIsForOnce(t *testing.T) {
	s, p, client, _ := parked(t)
	w := make(events, 2)
	p.Arm(Readable, w)
	client.Write([]byte("x"))
	w.next(t, "the byte")
	s.mu.Lock()
	defer s.mu.Unlock()
	var n int
	var failed error
	if err := s.epoll.Control(func(fd uintptr) {
		n, failed = unix.EpollWait(int(fd), make([]unix.EpollEvent, 1), 0)
	}); err != nil || failed != nil || n != 0 {
		t.Errorf("%d events for nobody (%v, %v)", n, err, failed)
	}
}

func TestArm(t *testing.T) {
	for _, c := range []struct {
		name  string
		armed Events
		do    func(client *net.TCPConn)
		want  Events
	}{
		{"bytes", Readable, func(c *net.TCPConn) { c.Write([]byte("x")) }, Readable},
		{"room", Writable, func(*net.TCPConn) {}, Writable},
		{"both", Readable | Writable, func(c *net.TCPConn) {}, Writable},
		{"end", Readable, func(c *net.TCPConn) { c.CloseWrite() }, Readable | Hangup},
		{"reset", Hangup, func(c *net.TCPConn) { c.SetLinger(0); c.Close() }, Hangup},
		{"hang-up alone", Hangup, func(c *net.TCPConn) { c.Write([]byte("x")); c.Close() }, Hangup},
	} {
		for _, early := range []bool{true, false} {
			t.Run(c.name, func(t *testing.T) {
				s, p, client, _ := parked(t)
				w := make(events, 2)
				if early {
					c.do(client)
				}
				p.Arm(c.armed, w)
				if !early {
					c.do(client)
				}
				if got := w.next(t, "the event"); got&c.want != c.want {
					t.Errorf("got %b, want %b", got, c.want)
				}
				if s.armed() != 0 || p.Disarm() {
					t.Error("armed after its event")
				}
				if len(w) != 0 {
					t.Error("told twice")
				}
			})
		}
	}
}

// Each arming is for one call, and the same Conn serves for the next.
func TestArmAgain(t *testing.T) {
	_, p, client, _ := parked(t)
	w := make(events, 2)
	buf := make([]byte, 8)
	for range 3 {
		p.Arm(Readable, w)
		client.Write([]byte("x"))
		w.next(t, "a byte")
		if n, err := p.TryRead(buf); n != 1 || err != nil {
			t.Fatal(n, err)
		}
		if _, err := p.TryRead(buf); !errors.Is(err, ErrAgain) {
			t.Fatal(err)
		}
	}
}

func TestDisarm(t *testing.T) {
	s, p, client, server := parked(t)
	gone, w := make(events, 1), make(events, 1)
	p.Arm(Readable, gone)
	if !p.Disarm() || p.Disarm() {
		t.Error("Disarm does not tell what it did")
	}
	second := conn(t, s, server) // of the same socket, in the same slot
	second.Arm(Readable, gone)
	second.Arm(Readable, w)
	client.Write([]byte("x"))
	w.next(t, "the bytes")
	if len(gone) != 0 {
		t.Error("told after Disarm, or after it was replaced")
	}
}

func TestTry(t *testing.T) {
	_, p, client, server := parked(t)
	if _, err := p.TryRead(make([]byte, 1)); !errors.Is(err, ErrAgain) {
		t.Errorf("nothing there: %v", err)
	}
	server.SetDeadline(time.Unix(1, 0)) // is not heeded
	chunk := bytes.Repeat([]byte("x"), 64<<10)
	wrote := 0
	for {
		n, err := p.TryWrite(chunk)
		wrote += n
		if errors.Is(err, ErrAgain) {
			break
		}
		if err != nil || n != len(chunk) {
			t.Fatal(n, err)
		}
	}
	w := make(events, 1)
	p.Arm(Writable, w)
	if got, err := io.ReadFull(client, make([]byte, wrote)); err != nil {
		t.Fatal(got, err)
	}
	w.next(t, "room")
	client.CloseWrite()
	p.Arm(Readable, w)
	w.next(t, "the end")
	if n, err := p.TryRead(chunk); n != 0 || !errors.Is(err, io.EOF) {
		t.Errorf("at the end: %d, %v", n, err)
	}
	server.Close()
	if _, err := p.TryRead(chunk); err == nil || errors.Is(err, ErrAgain) {
		t.Errorf("closed: %v", err)
	}
	if _, err := p.TryWrite(chunk); err == nil || errors.Is(err, ErrAgain) {
		t.Errorf("closed: %v", err)
	}
	p.Arm(Readable, w)
	if e := w.next(t, "the failure"); e != Hangup {
		t.Errorf("armed when closed: %b", e)
	}
}

// A reader that waits in the usual way does not hold up TryRead.
func TestTryReadBesidesAReader(t *testing.T) {
	_, p, _, server := parked(t)
	done := make(chan struct{})
	go func() {
		defer close(done)
		server.Read(make([]byte, 1))
	}()
	for range 1000 {
		if _, err := p.TryRead(make([]byte, 1)); !errors.Is(err, ErrAgain) {
			t.Fatal(err)
		}
	}
	server.Close()
	await(t, "the reader", done)
}

func TestEnd(t *testing.T) {
	s := New()
	_, server := testenv.TCPPair(t)
	if _, ok := s.Conn(server); ok {
		t.Error("given out before Run")
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); s.Run(ctx) }()
	p := conn(t, s, server)
	w := make(events, 1)
	p.Arm(Readable, w)
	s.Watch(server, func() { t.Error("taken for a hang-up") })
	cancel()
	await(t, "the end of Run", done)
	if e := w.next(t, "the end"); e != Hangup|Ended {
		t.Errorf("told %b", e)
	}
	p.Arm(Readable, w)
	if e := w.next(t, "the end, armed after it"); e != Hangup|Ended {
		t.Errorf("told %b", e)
	}
	if _, ok := s.Conn(server); ok {
		t.Error("given out after Run")
	}
}

func TestConnRefuses(t *testing.T) {
	s, _, _, server := parked(t)
	a, b := net.Pipe()
	defer a.Close()
	defer b.Close()
	for _, c := range []net.Conn{a, tls.Server(server, &tls.Config{}), struct{ *net.TCPConn }{server}} {
		if _, ok := s.Conn(c); ok {
			t.Errorf("%T", c)
		}
	}
}

// Under concurrent arming, disarming, input and shutdown, each arming that is not cancelled is called exactly once.
func TestStress(t *testing.T) {
	s := New()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); s.Run(ctx) }()
	// All connections come first: the fastest armer ends the poller, which then gives out no more.
	clients := make(map[*Conn]*net.TCPConn)
	for range 16 {
		client, server := testenv.TCPPair(t)
		clients[conn(t, s, server)] = client
	}
	var all, armers sync.WaitGroup
	for p, client := range clients {
		arming := make(chan struct{}, 1) // Each signal makes the client send a byte, at about the time of the arming.
		all.Go(func() {
			for range arming {
				client.Write([]byte("x"))
			}
		})
		armers.Go(func() {
			defer close(arming)
			buf := make([]byte, 64)
			for i := range testenv.Clients(1000) {
				w := make(events, 2)
				arming <- struct{}{}
				p.Arm(Readable, w)
				if i%3 == 0 {
					if !p.Disarm() {
						w.next(t, "what Disarm did not prevent")
					}
				} else if w.next(t, "bytes")&Ended != 0 {
					return
				}
				if len(w) != 0 {
					t.Error("told twice")
				}
				consistent(t, s)
				for err := error(nil); err == nil; {
					_, err = p.TryRead(buf)
				}
				if i == 100 {
					armers.Go(cancel) // the end comes in the middle
				}
			}
		})
	}
	armers.Wait()
	cancel()
	all.Wait()
	await(t, "the end of Run", done)
	if n := s.armed(); n != 0 {
		t.Errorf("%d armed after the end", n)
	}
}

func TestAllocations(t *testing.T) {
	if testenv.Race {
		t.Skip("the race detector allocates")
	}
	_, p, client, _ := parked(t)
	w := make(events, 1)
	buf := make([]byte, 8)
	n := testing.AllocsPerRun(200, func() {
		p.Arm(Readable, w)
		p.TryWrite(buf)
		client.Write(buf)
		<-w
		p.TryRead(buf)
		p.Arm(Hangup, w)
		p.Disarm()
	})
	if n >= 1 {
		t.Errorf("%v allocations", n)
	}
	client.SetLinger(0)
}

// hijacked is a connection as fasthttp gives it away.
type hijacked struct{ net.Conn }

func (c hijacked) UnsafeConn() net.Conn { return c.Conn }

// An orderly close is no reset, even with unread data.
func TestReset(t *testing.T) {
	for name, wrapped := range map[string]func(net.Conn) net.Conn{
		"plain":     func(c net.Conn) net.Conn { return c },
		"hijacked":  func(c net.Conn) net.Conn { return hijacked{c} },
		"under TLS": func(c net.Conn) net.Conn { return tls.Server(c, &tls.Config{}) },
	} {
		t.Run(name, func(t *testing.T) {
			client, server := testenv.TCPPair(t)
			c := wrapped(server)
			if WasReset(c) {
				t.Error("it stands")
			}
			io.WriteString(client, "said")
			client.Close()
			server.SetReadDeadline(time.Now().Add(patience))
			if _, err := io.ReadAll(server); err != nil || WasReset(c) {
				t.Errorf("it ended in order, %v", err)
			}

			client, server = testenv.TCPPair(t)
			c = wrapped(server)
			io.WriteString(client, "said")
			client.SetLinger(0)
			client.Close()
			testenv.Until(t, patience, "the reset", func() bool { return WasReset(c) })
			// The error is told once, here to the writer.
			if _, err := io.WriteString(server, "x"); err == nil || !WasReset(c) {
				t.Errorf("it was reset, and a write says %v", err)
			}
			if said, _ := io.ReadAll(server); string(said) != "said" {
				t.Errorf("read %q", said)
			}
		})
	}
	if a, _ := net.Pipe(); WasReset(a) {
		t.Error("a pipe is reset")
	}
}
