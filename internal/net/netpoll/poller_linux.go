package netpoll

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/internal/net/testhook"
)

// Poller is a set of waiting connections. It has its own epoll set, which is in turn watched by the Go
// runtime's poller.
type Poller struct {
	mu sync.Mutex
	// Guarded by mu.
	epoll      syscall.RawConn // nil while Run does not run
	ended      bool            // Run has ended
	slots      []*Conn         // what is armed
	free       []int32         // slots without a Conn
	generation int32           // counts armings, to recognise stale events
}

// New makes a Poller.
func New() *Poller { return &Poller{} }

// Run wakes connections until ctx ends. It fails at once if it cannot create an epoll set. Call it only
// once.
func (p *Poller) Run(ctx context.Context) error {
	defer p.wakeAllAtEnd() // after the epoll set is closed
	if testhook.HostOf(ctx) != nil {
		<-ctx.Done()
		return nil
	}
	file, err := newEpollSet()
	if err != nil {
		return fmt.Errorf("netpoll: %w", err)
	}
	defer file.Close()
	raw, err := file.SyscallConn()
	if err != nil {
		return fmt.Errorf("netpoll: %w", err)
	}
	p.registerArmed(raw)
	stop := context.AfterFunc(ctx, func() { file.Close() })
	defer stop()
	events := make([]unix.EpollEvent, 128)
	for {
		n := 0
		var failed error
		err := raw.Read(func(fd uintptr) bool {
			n, failed = unix.EpollWait(int(fd), events, 0)
			return n > 0 || (failed != nil && !errors.Is(failed, syscall.EINTR))
		})
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return fmt.Errorf("netpoll: %w", err)
		case failed != nil:
			return fmt.Errorf("netpoll: epoll: %w", failed)
		}
		for _, e := range events[:n] {
			if h := p.disarm(e.Fd, e.Pad); h != nil {
				h.Ready(fromEpollBits(e.Events))
			}
		}
	}
}

func newEpollSet() (*os.File, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("epoll: %w", err)
	}
	if err := unix.SetNonblock(fd, true); err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("epoll: %w", err)
	}
	return os.NewFile(uintptr(fd), "epoll"), nil
}

// registerArmed puts what was armed before Run into the epoll set.
func (p *Poller) registerArmed(epoll syscall.RawConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.epoll = epoll
	for slot, c := range p.slots {
		if c != nil {
			p.registerLocked(c, int32(slot))
		}
	}
}

// registerLocked registers c's events with epoll, and wakes c if that fails. It runs under the lock so that
// armings reach the kernel in order.
func (p *Poller) registerLocked(c *Conn, slot int32) {
	if p.epoll == nil {
		return // until Run
	}
	o := sysOps.Get().(*sysOp)
	defer o.release()
	o.raw = c.raw
	o.event = unix.EpollEvent{Events: toEpollBits(c.events), Fd: slot, Pad: c.generation}
	if err := p.epoll.Control(o.enter); err != nil || o.err != nil {
		h := p.disarmLocked(slot, c.generation)
		go h.Ready(Hangup)
	}
}

// wakeAllAtEnd marks Run as ended and wakes all armed connections.
func (p *Poller) wakeAllAtEnd() {
	p.mu.Lock()
	p.epoll, p.ended = nil, true
	var left []Handler
	for slot, c := range p.slots {
		if c != nil {
			left = append(left, p.disarmLocked(int32(slot), c.generation))
		}
	}
	p.mu.Unlock()
	for _, h := range left {
		h.Ready(Hangup | Ended)
	}
}

// armLocked arms c in a slot of its own.
func (p *Poller) armLocked(c *Conn, e Events, h Handler) {
	if c.handler == nil {
		if n := len(p.free); n > 0 {
			c.slot, p.free = p.free[n-1], p.free[:n-1]
			p.slots[c.slot] = c
		} else {
			c.slot = int32(len(p.slots))
			p.slots = append(p.slots, c)
		}
	}
	p.generation++
	c.generation, c.events, c.handler = p.generation, e, h
}

func (p *Poller) disarm(slot, generation int32) Handler {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.disarmLocked(slot, generation)
}

// disarmLocked cancels an arming and returns its handler; nil when that generation of the slot has been
// disarmed already, or armed anew.
func (p *Poller) disarmLocked(slot, generation int32) Handler {
	c := p.slots[slot]
	if c == nil || c.generation != generation {
		return nil
	}
	h := c.handler
	c.handler = nil
	p.slots[slot] = nil
	p.free = append(p.free, slot)
	return h
}

// Watch calls gone once if conn hangs up before cancel is called, or has already hung up. gone may still be
// running when cancel returns. A connection can have only one watch or arming at a time. For TLS, the
// underlying socket is watched; a connection without a socket is not watched.
//
// Watch is for callers that wait in their own goroutine. gone must not block.
func (p *Poller) Watch(conn net.Conn, gone func()) (cancel func()) {
	if carried, ok := conn.(interface{ NetConn() net.Conn }); ok {
		conn = carried.NetConn()
	}
	if simulated, ok := conn.(testhook.Conn); ok {
		return simulated.OnHangup(gone)
	}
	sys, ok := conn.(syscall.Conn)
	if !ok {
		return func() {}
	}
	raw, err := sys.SyscallConn()
	if err != nil {
		return func() {}
	}
	w := &watch{Conn{poller: p, raw: raw}, gone}
	w.Arm(Hangup, w)
	return func() { w.Disarm() }
}

type watch struct {
	Conn
	gone func()
}

func (w *watch) Ready(e Events) {
	if e&Ended == 0 {
		w.gone()
	}
}
