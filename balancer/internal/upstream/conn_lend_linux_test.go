package upstream

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/chunk"
	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// loan is a connection that a running loop has lent, after it has read ahead.
type loan struct {
	*Conn
	server   net.Conn
	stopLoop func()
}

func lend(t *testing.T, ahead []byte) *loan {
	testenv.NeedLinux(t, testenv.Epoll)
	loops := eventloop.New(1)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = loops.Run(ctx) })
	l := &loan{stopLoop: func() { cancel(); running.Wait() }}
	t.Cleanup(l.stopLoop)
	loops.WaitStarted()

	ln := testenv.Listen(t)
	client := testenv.Dial(t, ln.Addr().String()).(*net.TCPConn)
	var err error
	if l.server, err = ln.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.server.Close() })
	pool := &Pool{open: 1, limits: func() *Limits { return &Limits{MaxIdle: 1, MaxIdleTime: time.Hour, AnswerTime: time.Minute} }}
	l.Conn = (&LoopPool{Loop: loops.Next(), Pool: pool, Scratch: new(Scratch)}).NewConn()
	l.inLoop(func() {
		if err = l.loopPool.Loop.Adopt(&l.Sock, client, l.Conn); err == nil {
			l.leaveLoop(ahead)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func (l *loan) inLoop(call func()) {
	done := make(chan struct{})
	l.loopPool.Loop.Post(func() { call(); close(done) })
	<-done
}

// The counts prove whether the server can have read a later request.
func TestReturnedConnectionKeepsItsCounts(t *testing.T) {
	t.Parallel()
	l := lend(t, nil)
	l.atOpen = 1
	l.sent = 100
	l.Pool.Put(l.Conn)
	l.inLoop(func() {
		if w := l.loopPool.Take(); w == nil || w.atOpen != 1 || w.sent != 100 {
			t.Errorf("the loop has %+v, want the connection with its counts", w)
		}
	})
}

func TestConnectionWithStrayBytesDoesNotReturn(t *testing.T) {
	t.Parallel()
	l := lend(t, nil)
	io.WriteString(l.server, "ab")
	if _, err := l.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	open := make(chan int)
	l.inLoop(func() { // No event comes between these two calls.
		l.Pool.Put(l.Conn)
		l.loopPool.Loop.Post(func() { open <- l.Pool.NumConns() })
	})
	if n := <-open; n != 0 {
		t.Errorf("%d connections are open, want none", n)
	}
}

func TestLentConnectionIsClosedIfItsLoopHasEnded(t *testing.T) {
	t.Parallel()
	l := lend(t, nil)
	l.stopLoop()
	l.Pool.Put(l.Conn)
	if n := l.Pool.NumConns(); n != 0 {
		t.Errorf("%d connections are open, want none", n)
	}
}

func TestLentConnectionKeepsNoBufferThatWasRead(t *testing.T) {
	t.Parallel()
	ahead := bytes.Repeat([]byte("abc"), chunk.Size)
	l := lend(t, ahead)
	defer l.Close()
	got, err := io.ReadAll(io.LimitReader(l, int64(len(ahead))))
	if isKept := l.ahead != nil || l.aheadBuffer != nil; !bytes.Equal(got, ahead) || isKept {
		t.Errorf("read %d of %d bytes: %v; a buffer is kept: %v", len(got), len(ahead), err, isKept)
	}
}
