package balancer

import (
	"bufio"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/internal/net/tcpinfo"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
	"golang.org/x/sys/unix"
)

// A request that arrives just as its idle connection is to be closed is answered. Otherwise the client could not know
// whether it was read.
func TestFastPathAnswersWhatCameBeforeTheEnd(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	t.Run("the balancer stops", func(t *testing.T) { testAnswersWhatCame(t, true, (*fastLoop).beginShutdown) })
	t.Run("idle for too long", func(t *testing.T) {
		testAnswersWhatCame(t, false, func(l *fastLoop) {
			for c := l.first; c != nil; {
				next := c.next
				c.handleTimeout()
				c = next
			}
		})
	})
}

func testAnswersWhatCame(t *testing.T, last bool, end func(*fastLoop)) {
	a := newFakeComet(t, "a", answerOK)
	b := runBalancer(t, quickConfig(), gossipOf(a))
	conns := make([]net.Conn, 4)
	answers := make([]*bufio.Reader, len(conns))
	for i := range conns {
		conns[i] = b.dialDirect()
		answers[i] = bufio.NewReader(conns[i])
		io.WriteString(conns[i], rawRequest(publishBody("1", a.clientID())))
		httpAnswer(t, answers[i])
	}
	b.untilFast("they rest", func(c *fastConn) bool { return c.state == clientIdle && c.sentData })
	next := rawRequest(publishBody("2", a.clientID()))
	b.inLoops(func(l *fastLoop) {
		for c := l.first; c != nil; c = c.next {
			for _, conn := range conns[1:] {
				if conn.LocalAddr().(*net.TCPAddr).AddrPort().Port() != peerPort(c) {
					continue
				}
				io.WriteString(conn, next)
				for unread := false; !unread; {
					_ = c.sock.Control(func(fd uintptr) {
						n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
						unread = n > 0 && err == nil
					})
				}
			}
		}
		end(l)
	})
	for i, br := range answers {
		if i == 0 {
			if _, err := br.ReadByte(); err != io.EOF {
				t.Errorf("the connection without a request: %v", err)
			}
			continue
		}
		res, body := httpAnswer(t, br)
		if !strings.Contains(body, `"successful":true`) || res.Close != last {
			t.Errorf("%d: %q, the connection ends: %v", i, body, res.Close)
		}
	}
}

// peerPort is the client's port.
func peerPort(c *fastConn) (port uint16) {
	_ = c.sock.Control(func(fd uintptr) {
		if at, err := unix.Getpeername(int(fd)); err == nil {
			if v4, ok := at.(*unix.SockaddrInet4); ok {
				port = uint16(v4.Port)
			}
		}
	})
	return port
}

// The same holds for connections that wait in goroutines, with or without TLS.
func TestIdleConnectionIsReadOnceMore(t *testing.T) {
	ln := testenv.Listen(t)
	for _, sends := range []bool{true, false} { // the next request
		client := testenv.Dial(t, ln.Addr().String())
		defer client.Close()
		accepted, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		all := newConnSet()
		c := all.wrapConn(accepted).(*clientConn)
		all.add(c)
		c.setIdle(true)
		if sends {
			io.WriteString(client, "POST /")
			raw, _ := c.SyscallConn()
			until(t, "it has come", func() bool { return tcpinfo.HasUnread(raw) })
		}
		ended := make(chan struct{})
		go func() { defer close(ended); all.closeIdle(t.Context()) }()
		until(t, "its time is over", func() bool {
			all.mu.Lock() // closeIdle sets the deadline under it
			defer all.mu.Unlock()
			return c.idleState.Load() == connIdleClosing
		})
		c.SetReadDeadline(time.Now().Add(time.Hour)) // the server sets its idle timeout after reporting the connection idle
		late := time.AfterFunc(10*time.Second, func() { c.Close() })
		p := make([]byte, 100)
		n, err := c.Read(p)
		if got := string(p[:n]); (sends && got != "POST /") || (!sends && !errors.Is(err, os.ErrDeadlineExceeded)) {
			t.Errorf("sends %v: read %q, %v", sends, got, err)
		}
		if sends {
			late.Stop()
			c.setIdle(false)
			io.WriteString(client, "x")
			raw, _ := c.SyscallConn()
			until(t, "more has come", func() bool { return tcpinfo.HasUnread(raw) })
			c.SetReadDeadline(upstream.PastDeadline)
			if _, err := c.Read(p); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("a request whose time is over is read on: %v", err)
			}
		} else {
			if _, err := client.Read(p); !errors.Is(err, io.EOF) || !late.Stop() {
				t.Errorf("the client is not told at once: %v", err)
			}
			c.Close()
		}
		<-ended
	}
}

// A stopping balancer half-closes idle connections before the server closes them, with close_notify over TLS.
func TestStopTellsIdleConnections(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := (&tlsBalancer{authority: tlstest.New(t), byServer: true}).start(t, quickConfig(), newFakeComet(t, "a", answerOK))
		wire := &countedConn{Conn: s.connection()}
		conn := tls.Client(wire, s.client)
		defer conn.Close()
		io.WriteString(conn, "GET /x HTTP/1.1\r\nHost: a\r\n\r\n")
		br := bufio.NewReader(conn)
		httpAnswer(t, br)
		var idle *clientConn
		s.until("it is idle", func() bool {
			s.clients.mu.Lock()
			defer s.clients.mu.Unlock()
			for c := range s.clients.set {
				idle, _ = c.(*clientConn)
			}
			return idle != nil && idle.idleState.Load() == connIdle
		})
		before := wire.got
		s.stop()
		if _, err := br.ReadByte(); err != io.EOF || wire.got == before {
			t.Errorf("the client is told %v, in %d bytes", err, wire.got-before)
		}
		if idle.idleState.Load() != connIdleClosing {
			t.Error("the server closed it without a look at what had come")
		}
	})
}

// countedConn counts what comes.
type countedConn struct {
	net.Conn
	got int
}

func (c *countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.got += n
	return n, err
}
