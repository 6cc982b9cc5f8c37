package netpoll

import (
	"errors"
	"io"
	"net"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/internal/net/rawio"
	"github.com/halleycomet/halley/internal/net/testhook"
)

// Conn is a connection that can wait in a Poller. Its methods may be called from any
// goroutine.
type Conn struct {
	// Fixed after construction.
	poller *Poller
	raw    syscall.RawConn
	tls    *TLS // nil: plain

	// Guarded by the poller.
	handler    Handler // nil: not armed
	events     Events
	slot       int32 // index in Poller.slots
	generation int32 // of the arming
}

// Conn prepares c for waiting in the poller. It returns false if Run is not running, or if c is not a TCP
// socket, a Unix socket or a [*TLS] that has finished its handshake (a wrapper, for example, may buffer
// bytes). The caller must then wait in a goroutine.
func (p *Poller) Conn(c net.Conn) (*Conn, bool) {
	ready := &Conn{poller: p}
	if over, ok := c.(*TLS); ok && over.socket.handshakeDone.Load() {
		ready.tls, ready.raw = over, over.socket.raw
	} else {
		ready.raw = rawConnOf(c)
	}
	if ready.raw == nil {
		return nil, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return ready, p.epoll != nil
}

// rawConnOf returns the socket of a plain TCP or Unix connection, or nil for any other.
func rawConnOf(c net.Conn) syscall.RawConn {
	var raw syscall.RawConn
	var err error
	switch c := c.(type) {
	case *net.TCPConn:
		raw, err = c.SyscallConn()
	case *net.UnixConn:
		raw, err = c.SyscallConn()
	}
	if err != nil {
		return nil
	}
	return raw
}

// Arm arranges for h to be called once when one of the events occurs. It replaces any earlier arming.
func (c *Conn) Arm(e Events, h Handler) {
	p := c.poller
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended {
		go h.Ready(Hangup | Ended)
		return
	}
	if c.tls != nil && e&Readable != 0 && c.tls.unread { // epoll cannot see bytes buffered by TLS
		if c.handler != nil {
			p.disarmLocked(c.slot, c.generation)
		}
		go h.Ready(Readable)
		return
	}
	p.armLocked(c, e, h)
	p.registerLocked(c, c.slot)
}

// Disarm cancels an arming and reports whether it prevented the call to Ready. If not, that call has been
// made or is under way, or nothing was armed.
//
// The epoll registration stays in place; a later event is ignored.
func (c *Conn) Disarm() bool {
	p := c.poller
	p.mu.Lock()
	defer p.mu.Unlock()
	return c.handler != nil && p.disarmLocked(c.slot, c.generation) != nil
}

// TryRead reads without blocking. It returns ErrAgain if no data is available, and io.EOF at the end of the
// stream. A short read means that no more data is available.
func (c *Conn) TryRead(p []byte) (n int, err error) {
	if c.tls != nil {
		return c.tls.tryRead(p)
	}
	return tryRead(c.raw, p)
}

func tryRead(raw syscall.RawConn, p []byte) (n int, err error) {
	if len(p) == 0 {
		return 0, nil
	}
	o := sysOps.Get().(*sysOp)
	defer o.release()
	o.buf = p
	if err := raw.Control(o.read); err != nil {
		return 0, err
	}
	switch {
	case o.err != nil:
		return 0, mapEAGAIN(o.err)
	case o.n == 0:
		return 0, io.EOF
	}
	return o.n, nil
}

// TryWrite writes without blocking, and returns n < len(p) with ErrAgain if p does not fit. The caller must
// then continue with p[n] or close the connection.
func (c *Conn) TryWrite(p []byte) (n int, err error) {
	if c.tls != nil {
		return c.tls.tryWrite(p)
	}
	return tryWrite(c.raw, p)
}

func tryWrite(raw syscall.RawConn, p []byte) (n int, err error) {
	if len(p) == 0 {
		return 0, nil
	}
	o := sysOps.Get().(*sysOp)
	defer o.release()
	o.buf = p
	if err := raw.Control(o.write); err != nil {
		return 0, err
	}
	switch {
	case o.err != nil:
		return 0, mapEAGAIN(o.err)
	case o.n < len(p):
		return o.n, ErrAgain
	}
	return o.n, nil
}

// PeerClosed reports whether the peer has closed or half-closed the connection and left no unread data.
// Over TLS, unread data is ignored, since the closing alert always remains.
func (c *Conn) PeerClosed() bool {
	o := sysOps.Get().(*sysOp)
	defer o.release()
	if c.tls != nil {
		o.ready[0].Events = unix.POLLRDHUP
		return c.raw.Control(o.poll) != nil || o.ready[0].Revents != 0
	}
	err := c.raw.Control(o.peek)
	switch {
	case err != nil:
		return true
	case o.err != nil:
		return !errors.Is(o.err, syscall.EAGAIN)
	}
	return o.n == 0
}

// hasRoomToWrite reports whether the socket has ample room to write, or a pending error.
func hasRoomToWrite(raw syscall.RawConn) bool {
	o := sysOps.Get().(*sysOp)
	defer o.release()
	o.ready[0].Events = unix.POLLOUT
	return raw.Control(o.poll) != nil || o.ready[0].Revents != 0
}

func mapEAGAIN(err error) error {
	if errors.Is(err, syscall.EAGAIN) {
		return ErrAgain
	}
	return err
}

// sysOp is one system call, with the functions that make it, so that neither has to
// be allocated, or kept in each Conn.
type sysOp struct {
	// Fixed after construction.
	enter, register, read, peek, poll, write func(fd uintptr)
	readOrWait, writeOrWait                  func(fd uintptr) bool

	raw   syscall.RawConn
	event unix.EpollEvent
	epoll int
	buf   []byte
	one   [1]byte
	ready [1]unix.PollFd
	n     int
	err   error
}

var sysOps = sync.Pool{New: func() any {
	o := new(sysOp)
	o.enter = func(epoll uintptr) {
		o.epoll = int(epoll)
		if err := o.raw.Control(o.register); err != nil {
			o.err = err
		}
	}
	// A socket stays in the epoll set from its first arming until it is closed.
	o.register = func(fd uintptr) {
		o.err = unix.EpollCtl(o.epoll, unix.EPOLL_CTL_MOD, int(fd), &o.event)
		if errors.Is(o.err, syscall.ENOENT) {
			o.err = unix.EpollCtl(o.epoll, unix.EPOLL_CTL_ADD, int(fd), &o.event)
		}
	}
	o.read = func(fd uintptr) { o.transfer(rawio.Read, fd) }
	o.write = func(fd uintptr) { o.transfer(rawio.Write, fd) }
	o.readOrWait, o.writeOrWait = o.tryReading, o.tryWriting
	o.peek = func(fd uintptr) {
		for {
			o.n, _, o.err = unix.Recvfrom(int(fd), o.one[:], unix.MSG_PEEK|unix.MSG_DONTWAIT)
			if !errors.Is(o.err, syscall.EINTR) {
				return
			}
		}
	}
	o.poll = func(fd uintptr) {
		o.ready[0].Fd = int32(fd) //nolint:gosec // descriptors are small
		rawio.Poll(&o.ready[0])
	}
	return o
}}

func (o *sysOp) transfer(call func(fd int, p []byte) (int, syscall.Errno), fd uintptr) {
	n, errno := call(int(fd), o.buf)
	if errno != 0 {
		o.err = errno
		return
	}
	o.n = n
}

func (o *sysOp) release() {
	o.raw, o.buf, o.n, o.err = nil, nil, 0, nil
	o.ready[0] = unix.PollFd{}
	sysOps.Put(o)
}

func toEpollBits(e Events) uint32 {
	bits := uint32(unix.EPOLLRDHUP | unix.EPOLLONESHOT)
	if e&Readable != 0 {
		bits |= unix.EPOLLIN
	}
	if e&Writable != 0 {
		bits |= unix.EPOLLOUT
	}
	return bits
}

func fromEpollBits(bits uint32) (e Events) {
	if bits&unix.EPOLLIN != 0 {
		e |= Readable
	}
	if bits&unix.EPOLLOUT != 0 {
		e |= Writable
	}
	if bits&(unix.EPOLLRDHUP|unix.EPOLLHUP|unix.EPOLLERR) != 0 {
		e |= Hangup
	}
	return e
}

// WasReset reports whether the peer has reset a connection that this side has not shut down. A late reader can
// still read data sent before the reset, but the peer has abandoned that data.
//
// The socket error cannot be used for this, since only the first read or write reports it.
func WasReset(conn net.Conn) bool {
	for {
		switch c := conn.(type) {
		case interface{ UnsafeConn() net.Conn }: // one that can be parked, or was hijacked
			conn = c.UnsafeConn()
		case interface{ NetConn() net.Conn }: // of TLS
			conn = c.NetConn()
		case syscall.Conn:
			raw, err := c.SyscallConn()
			if err != nil {
				return false
			}
			o := sysOps.Get().(*sysOp)
			defer o.release()
			return raw.Control(o.poll) == nil && o.ready[0].Revents&unix.POLLHUP != 0
		case testhook.Conn:
			return c.WasReset()
		default:
			return false
		}
	}
}
