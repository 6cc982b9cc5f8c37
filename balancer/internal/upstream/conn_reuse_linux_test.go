package upstream

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/balancer/internal/chunk"
	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// takeSecure is Take for a new connection with TLS.
func (p *pool) takeSecure() (*Conn, net.Conn) {
	p.t.Helper()
	w, other := p.Take(true)
	serverConfig, clientConfig := tlstest.Configs(p.t)
	server := tls.Server(other, serverConfig)
	w.tls = eventloop.Client(w.tcp, clientConfig)
	w.Conn, w.Source = w.tls, chunk.NewSource(w.tls)
	served := make(chan error, 1)
	go func() { served <- server.Handshake() }()
	if err := errors.Join(w.tls.Handshake(), <-served); err != nil {
		p.t.Fatal(err)
	}
	return w, server
}

// connectionKinds open a connection of each kind whose bytes are counted differently, and return both its ends.
var connectionKinds = map[string]func(*pool) (*Conn, net.Conn){
	"plain": func(p *pool) (*Conn, net.Conn) { return p.Take(true) },
	"TLS":   (*pool).takeSecure,
	"PROXY": func(p *pool) (*Conn, net.Conn) {
		p.connector.Proxy = ProxyV1
		w, other := p.Take(true)
		if _, err := bufio.NewReader(other).ReadString('\n'); err != nil {
			p.t.Fatal(err)
		}
		return w, other
	},
}

// inNewLoop moves a connection into a loop, and calls test there. No event is delivered meanwhile.
func inNewLoop(t *testing.T, from *Conn, test func(*Conn)) {
	t.Helper()
	testenv.NeedLinux(t, testenv.Epoll)
	loops := eventloop.New(1)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = loops.Run(ctx) })
	defer running.Wait()
	defer cancel()
	loops.WaitStarted()
	c := (&LoopPool{Loop: loops.Next(), Pool: from.Pool, Scratch: new(Scratch)}).NewConn()
	done := make(chan struct{})
	c.loopPool.Loop.Post(func() {
		defer close(done)
		if err := c.adopt(from); err != nil {
			t.Error(err)
			return
		}
		c.link()
		test(c)
		if c.blocking == nil {
			c.loopPool.forget(c)
			c.Close()
		}
	})
	<-done
}

// awaitInput waits until bytes or a reset have reached a connection in a loop, and consumes neither.
func awaitInput(c *Conn) {
	_ = c.Sock.Control(func(fd uintptr) {
		for err := error(unix.EINTR); errors.Is(err, unix.EINTR); {
			_, err = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, -1)
		}
	})
}

// The server acknowledges a PROXY header and a TLS handshake, but they are no part of the request. A write that fails after the close
// has met no reset that could hide an acknowledgement.
func TestRequestAfterAnOrderlyCloseIsUnsent(t *testing.T) {
	t.Parallel()
	testenv.NeedLinux(t, testenv.TCPState)
	for name, open := range connectionKinds {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, other := open(NewPool(t, nil))
			defer w.Close()
			other.Close()
			if _, err := io.Copy(io.Discard, struct{ io.Reader }{w.tcp}); err != nil {
				t.Fatal(err)
			}
			w.beginRequest()
			for err := error(nil); err == nil; {
				var n int
				n, err = w.Conn.Write([]byte("x"))
				w.noteWrite(n, err)
			}
			if fail := w.noAnswerFailure(io.EOF); fail.Stage != Unsent {
				t.Errorf("got %v, want a request that may be sent again", fail)
			}
		})
	}
}

// The read that follows sees only EOF.
func TestResetThatTheLookForARefusalHasMetProvesNothing(t *testing.T) {
	t.Parallel()
	w, other := NewPool(t, nil).Take(true)
	inNewLoop(t, w, func(c *Conn) {
		c.beginRequest()
		abort(other)
		awaitInput(c)
		isRefused := c.isRefused()
		_, err := c.Sock.Read(make([]byte, 1))
		if fail := c.noAnswerFailure(err); isRefused || fail.Stage != Sent {
			t.Errorf("got %v (refused: %v), want a request that may have been read", fail, isRefused)
		}
	})
}

// streamTaker takes every answer as a stream.
type streamTaker struct {
	StreamHandler
	latest Part
}

func (*streamTaker) AcceptsAnswer(Answer, []byte) bool         { return false }
func (*streamTaker) AcceptsStream(Answer, []byte) bool         { return true }
func (s *streamTaker) OnStream(_ Answer, _ []byte, first Part) { s.latest = first }

// The last read ends exactly with the stream, and so does not show what follows.
func TestConnectionAfterAStreamThatFillsItsLastRead(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		header, behind  string
		reads, wantIdle int
	}{
		"nothing follows":              {reads: 2, wantIdle: 1},
		"bytes follow the only read":   {reads: 1, behind: "HTTP/1.1 200 OK\r\n"},
		"bytes follow a later read":    {reads: 2, behind: "HTTP/1.1 200 OK\r\n"},
		"the server announces a close": {reads: 2, header: "Connection: close\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			head := "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n" + tc.header + "\r\n"
			size := 201 + len(head)%2 // This makes the length of the answer even.
			answer := fmt.Sprintf("%s%x\r\n%s\r\n0\r\n\r\n", head, size, strings.Repeat("x", size))
			w, other := NewPool(t, nil).Take(true)
			inNewLoop(t, w, func(c *Conn) {
				taker := new(streamTaker)
				c.Client, c.State = taker, ConnWaiting
				c.loopPool.Scratch.read = make([]byte, len(answer)/tc.reads)
				io.WriteString(other, answer+tc.behind)
				awaitInput(c)
				c.readAnswer()
				for range tc.reads - 1 {
					taker.latest, _ = c.ReadPart()
				}
				if idle := len(c.loopPool.Idle); !taker.latest.IsLast || idle != tc.wantIdle {
					t.Errorf("%d connections are idle (the stream has ended: %v), want %d at its end", idle, taker.latest.IsLast, tc.wantIdle)
				}
			})
		})
	}
}

func TestSharedConnectionKeepsItsAge(t *testing.T) {
	t.Parallel()
	p := NewPool(t, func(l *Limits) { l.MaxIdleTime = time.Hour })
	w, _ := p.takeSecure()
	since := time.Now().Add(-time.Minute)
	inNewLoop(t, w, func(c *Conn) {
		c.loopPool.Put(c)
		c.IdleSince = since
		c.share()
	})
	shared := p.takeIdle(Origin{})
	if shared == nil {
		t.Fatal("the pool has no connection, want that of the loop")
	}
	defer shared.Close()
	if !shared.IdleSince.Equal(since) {
		t.Errorf("it is idle since %v, want %v", shared.IdleSince, since)
	}
}

// Bytes that TLS has buffered are hidden from the check of the socket that precedes the next use.
func TestConnectionWithStrayBytesInsideTLSIsNotShared(t *testing.T) {
	t.Parallel()
	p := NewPool(t, func(l *Limits) { l.MaxIdleTime = time.Hour })
	w, other := p.takeSecure()
	io.WriteString(other, "ab")
	if _, err := w.Conn.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	inNewLoop(t, w, func(c *Conn) {
		c.loopPool.Put(c)
		c.share()
	})
	if n := p.NumConns(); n != 0 {
		t.Errorf("%d connections are open, want none", n)
	}
}

// Closing a bound connection would end its user's login.
func TestOnlyABoundConnectionOutlastsBytesBehindAForm(t *testing.T) {
	t.Parallel()
	w, _ := NewPool(t, nil).Take(true)
	defer w.Close()
	if fail := w.sendRequest(&Request{Head: testRequest.Head, Body: []byte("--b--GET"), Boundary: []byte("b"), Wait: time.Minute}); fail != nil {
		t.Fatal(fail)
	}
	asShared := w.isReusable()
	w.binding = new(Binding)
	if asBound := w.isReusable(); asShared || !asBound {
		t.Errorf("it is reusable if shared: %v, and if bound: %v, want only the latter", asShared, asBound)
	}
}

func TestConnectionThatIsOutdatedInItsLoopIsNotShared(t *testing.T) {
	t.Parallel()
	p := NewPool(t, func(l *Limits) { l.MaxIdleTime = time.Hour })
	w, _ := p.takeSecure()
	inNewLoop(t, w, func(c *Conn) {
		c.loopPool.Put(c)
		p.generation.Add(1)
		c.share()
	})
	if n := p.NumConns(); n != 0 {
		t.Errorf("%d connections are open, want none", n)
	}
}

// The connection of a streamed upload goes to the pool when ports are scarce.
func TestConnectionOfAStreamedFormIsReusableUnlessBytesFollow(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]bool{"--b--\r\n": true, "--b--\r\nGET": false} {
		w, _ := NewPool(t, nil).Take(true)
		client, _ := net.Pipe()
		out := &Request{
			Head: testRequest.Head, Boundary: []byte("b"), Wait: time.Minute,
			Client: client, Stream: strings.NewReader(body), Length: int64(len(body)),
		}
		if fail := w.sendRequest(out); fail != nil {
			t.Fatal(fail)
		}
		w.Upload = startUpload(w, out)
		<-w.Upload.done
		if isWhole, got := w.EndUpload(), w.isReusable(); !isWhole || got != want {
			t.Errorf("%q: the connection is reusable: %v (sent whole: %v), want %v", body, got, isWhole, want)
		}
		w.Close()
	}
}
