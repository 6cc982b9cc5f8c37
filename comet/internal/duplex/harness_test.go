package duplex

import (
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/internal/net/netpoll"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// text is a message that is its own frame.
type text string

func (m text) TextFrame(bool) []byte { return []byte(m) }
func (m text) Size() int             { return len(m) }
func (text) NumMessages() int        { return 1 }

// queue is a source. Its fields are guarded by the lock of its owner.
type queue struct {
	unwritten []text
	isLeased  bool
}

// fakeOwner takes each byte of input for a frame.
type fakeOwner struct {
	Conn[text, *queue]
	replySize int // of the reply to each frame; fixed before the reading starts

	lock sync.Mutex
	// Guarded by lock.
	handled string
	closes  int
}

// open returns a connection that does not read yet, and its client. The client has no buffer.
func open(t *testing.T, writeTimeout time.Duration) (*fakeOwner, net.Conn) {
	conn, client := net.Pipe()
	o := new(fakeOwner)
	o.Init(&Shared{Poller: netpoll.New(), WriteTimeout: writeTimeout}, o, conn, false)
	t.Cleanup(func() {
		synctest.Wait()
		if faults := o.Inspect().Faults; len(faults) > 0 {
			t.Errorf("got the faults %q, want none", faults)
		}
		o.Abort()
		client.Close()
		synctest.Wait()
		if _, closes := o.state(); closes != 1 {
			t.Errorf("the owner was told of the end %d times, want once", closes)
		}
	})
	return o, client
}

// run runs a test in virtual time, with a connection that does not read yet.
func run(t *testing.T, test func(t *testing.T, o *fakeOwner, client net.Conn)) {
	t.Helper()
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		o, client := open(t, time.Hour)
		test(t, o, client)
	})
}

// state waits until all goroutines are idle, and returns what the owner has seen.
func (o *fakeOwner) state() (handled string, closes int) {
	synctest.Wait()
	o.lock.Lock()
	defer o.lock.Unlock()
	return o.handled, o.closes
}

// serve makes a new source with these messages that of the connection.
func (o *fakeOwner) serve(messages ...text) *queue {
	q := &queue{unwritten: messages}
	o.SetSource(q)
	o.WakeWriter()
	return q
}

func (o *fakeOwner) Consume(p []byte) (rest []byte) {
	if !o.NoteFrame() {
		return p[1:]
	}
	if o.replySize > 0 {
		o.QueueFrame(make([]byte, o.replySize))
	}
	o.lock.Lock()
	defer o.lock.Unlock()
	o.handled += string(p[:1])
	return p[1:]
}

func (o *fakeOwner) Lease(q *queue, buf []text) []text {
	o.lock.Lock()
	defer o.lock.Unlock()
	q.isLeased = len(q.unwritten) > 0
	return append(buf, q.unwritten...)
}

func (o *fakeOwner) MarkWritten(q *queue, n int) {
	o.lock.Lock()
	defer o.lock.Unlock()
	q.unwritten = q.unwritten[n:]
}

func (o *fakeOwner) EndLease(q *queue, n int) {
	o.lock.Lock()
	defer o.lock.Unlock()
	q.unwritten = q.unwritten[n:]
	q.isLeased = false
}

func (o *fakeOwner) OnClosed() {
	o.lock.Lock()
	defer o.lock.Unlock()
	o.closes++
}

func (o *fakeOwner) OnInputPause(bool)          {}
func (o *fakeOwner) BeforeWrite(*queue, []text) {}
func (o *fakeOwner) Detach()                    { o.SetSource(nil) }

// read returns the next n bytes.
func read(t *testing.T, client net.Conn, n int) string {
	t.Helper()
	buf := make([]byte, n)
	if _, err := io.ReadFull(client, buf); err != nil {
		t.Fatalf("read %d bytes: %v", n, err)
	}
	return string(buf)
}
