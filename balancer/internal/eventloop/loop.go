package eventloop

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// IsSupported says whether loops take sockets on this system.
const IsSupported = runtime.GOOS == "linux"

// Loops is a fixed number of loops, which share the sockets of a program.
type Loops struct {
	// fixed after construction
	loops []*Loop

	// safe for any goroutine
	next     atomic.Uint32
	starting sync.WaitGroup // loops that have yet to start or fail
}

// New makes n loops; n below 1 means one for each processor (GOMAXPROCS). It
// starts nothing.
func New(n int) *Loops {
	if n < 1 {
		n = runtime.GOMAXPROCS(0)
	}
	ls := &Loops{}
	ls.starting.Add(n)
	for range n {
		ls.loops = append(ls.loops, newLoop())
	}
	return ls
}

// Run runs the loops until ctx ends. Every handler then gets Hangup and Ended, and any socket that it
// leaves open is closed. Call Run only once.
func (ls *Loops) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make([]error, len(ls.loops))
	var running sync.WaitGroup
	for i, l := range ls.loops {
		running.Go(func() {
			errs[i] = l.run(ctx, ls.starting.Done)
			cancel() // sockets are spread over all loops, so the loops stop together
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

// WaitStarted waits until Run has started every loop, or has failed to. Before that, loops refuse calls and sockets.
func (ls *Loops) WaitStarted() { ls.starting.Wait() }

// Next returns a loop for the next socket, round-robin. Sockets that work together must share a loop.
func (ls *Loops) Next() *Loop { return ls.loops[int(ls.next.Add(1))%len(ls.loops)] }

// All returns the loops. The caller must not modify the slice.
func (ls *Loops) All() []*Loop { return ls.loops }

// postQueue are the calls that other goroutines have left for a loop.
type postQueue struct {
	mu sync.Mutex
	// guarded by mu
	calls []func()
	spare []func()
	open  bool // the loop runs

	// safe for any goroutine
	nonEmpty atomic.Bool // there are calls, and the loop will see them
	isDue    atomic.Bool // the loop is about to look for calls, so it need not be woken
}

// run makes the calls.
func (p *postQueue) run() {
	p.isDue.Store(false)
	if !p.nonEmpty.Load() {
		return
	}
	p.mu.Lock()
	calls := p.calls
	p.calls, p.spare = p.spare[:0], nil
	p.nonEmpty.Store(false)
	p.mu.Unlock()
	for _, call := range calls {
		call()
	}
	clear(calls)
	if cap(calls) > maxSpare {
		calls = nil
	}
	p.mu.Lock()
	p.spare = calls[:0]
	p.mu.Unlock()
}

// maxSpare is the largest capacity of an empty call queue that is kept for reuse.
const maxSpare = 1024

// Post schedules call in the loop's goroutine, where all work on the loop's sockets happens. It may be
// called from any goroutine. It returns false, and drops the call, if the loop is not running. An
// accepted call always runs, at the latest when Run ends.
func (l *Loop) Post(call func()) bool {
	p := &l.posts
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.open {
		return false
	}
	p.calls = append(p.calls, call)
	if !p.nonEmpty.Swap(true) && !p.isDue.Load() {
		l.wake()
	}
	return true
}

// Scratch returns a shared 64 KiB buffer. A handler or posted call may use it until returning to the
// loop.
func (l *Loop) Scratch() []byte { return l.scratch }

// Now returns the time at which the loop last woke, which is accurate enough for deadlines.
func (l *Loop) Now() time.Time { return l.now }

// Conn is a TCP connection of the kernel, which a loop can adopt: a [*net.TCPConn] or a [*BareConn].
type Conn interface {
	net.Conn
	syscall.Conn
	io.ReaderFrom
	io.WriterTo
	CloseWrite() error
	SetLinger(seconds int) error
}

// Handler is told what has happened to a socket of a [Loop].
//
// Ready is called in the loop's goroutine and must not block. Events are edge-triggered. After
// Readable, the handler must read until ErrAgain or a short read; after Hangup, until the end of the
// stream. Ready may be called spuriously, but never after Close, Abort or Release.
type Handler interface{ Ready(s *Socket, e Events) }

// Events is what has happened to a socket.
type Events uint8

const (
	// Readable: bytes, or the end of the stream, can be read.
	Readable Events = 1 << iota
	// Writable: there is room for bytes to be written.
	Writable
	// Hangup: the other side has closed its sending half or everything, or the
	// connection is broken.
	Hangup
	// Ended accompanies Hangup when Run has ended. The state of the connection is then unknown.
	Ended
	// Expired: the socket's deadline has passed. It is never combined with other events.
	Expired
)

// ErrAgain is returned by Read when no data is available, and by Write when there is no room for the
// remaining bytes.
var ErrAgain = errors.New("eventloop: not now")

// Turn is how much work a socket may cause before the other sockets of its loop are served, in bytes that are read,
// inflated or made (see [Socket.Spend]).
const Turn = 64 << 10

// ErrYield is the [ErrAgain] that Read returns when the socket's turn is over. There may be more to read, and the
// handler gets Readable again in the loop's next round.
var ErrYield = fmt.Errorf("%w: the turn is over", ErrAgain)

// ErrNoLoop is returned by Adopt and Dial if the system or the kind of connection is not supported, or
// the loop is not running. The connection is unchanged, so a goroutine can serve it.
var ErrNoLoop = errors.New("eventloop: no loop for this connection")
