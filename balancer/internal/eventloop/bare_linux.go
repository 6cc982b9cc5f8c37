package eventloop

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/internal/net/rawio"
)

// BareConn is a TCP connection that is on its way to a loop, or has left one for a moment. Giving a socket to Go's poller and taking it back costs about
// twenty system calls, so a BareConn does that only when it first has to wait. It is safe for concurrent use.
type BareConn struct {
	mu sync.Mutex
	// Guarded by mu.
	fd   int      // -1 once it is closed or in file
	file *os.File // nil until it has had to wait
	// watcher is the loop that it has left, as long as fd is still in that epoll set. The loop ignores its events, and can take
	// it back with at most one system call.
	watcher                     *Loop
	standIn                     *standIn // in watcher, or nil
	readDeadline, writeDeadline time.Time
	local, remote               net.Addr // nil until they are asked for
}

// ReleaseBare is [Socket.Release] for a connection that is likely to return to a loop without having waited. It returns nil if the
// socket is closed.
func (s *Socket) ReleaseBare() *BareConn {
	if s.loop == nil {
		return nil
	}
	c := &BareConn{watcher: s.loop, standIn: newStandIn(s)}
	c.fd = s.leaveLoop()
	return c
}

// leaveWatcherLocked is called before anybody else waits for the descriptor.
func (c *BareConn) leaveWatcherLocked() {
	if c.watcher != nil {
		c.watcher.unwatch(c.fd)
		c.watcher, c.standIn = nil, nil
	}
}

// try makes one attempt at a read or write. If that would have to wait, it returns the file to wait with instead.
func (c *BareConn) try(deadline *time.Time, call func(fd int) (int, syscall.Errno)) (n int, waitWith *os.File, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.fd < 0:
		waitWith, err = c.fileLocked()
		return 0, waitWith, err
	case !deadline.IsZero() && !time.Now().Before(*deadline):
		return 0, nil, os.ErrDeadlineExceeded
	}
	switch n, errno := call(c.fd); errno {
	case 0:
		return n, nil, nil
	case syscall.EAGAIN:
		waitWith, err = c.fileLocked()
		return 0, waitWith, err
	default:
		return 0, nil, errno
	}
}

// fileLocked gives the socket to Go's poller, unless that has it already.
func (c *BareConn) fileLocked() (*os.File, error) {
	if c.fd >= 0 {
		c.leaveWatcherLocked()
		c.file = os.NewFile(uintptr(c.fd), "tcp")
		c.fd = -1
		if err := errors.Join(c.file.SetReadDeadline(c.readDeadline), c.file.SetWriteDeadline(c.writeDeadline)); err != nil {
			c.file.Close() // the poller has not accepted it
		}
	}
	if c.file == nil {
		return nil, net.ErrClosed
	}
	return c.file, nil
}

// netError converts an error into what package net would return.
func netError(op string, err error) error {
	if ofFile, ok := errors.AsType[*os.PathError](err); ok {
		err = ofFile.Err
	}
	switch {
	case err == nil, errors.Is(err, io.EOF):
		return err
	case errors.Is(err, os.ErrClosed):
		err = net.ErrClosed
	}
	return &net.OpError{Op: op, Net: "tcp", Err: err}
}

func (c *BareConn) Read(p []byte) (int, error) {
	n, file, err := c.try(&c.readDeadline, func(fd int) (int, syscall.Errno) { return rawio.Read(fd, p) })
	switch {
	case file != nil:
		n, err = file.Read(p)
	case err == nil && n == 0 && len(p) > 0:
		err = io.EOF
	}
	return n, netError("read", err)
}

func (c *BareConn) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		var n int
		var file *os.File
		n, file, err = c.try(&c.writeDeadline, func(fd int) (int, syscall.Errno) { return rawio.Write(fd, p[written:]) })
		if file != nil {
			n, err = file.Write(p[written:])
		}
		written += n
	}
	return written, netError("write", err)
}

// copyBuffer has the size of the buffer that [io.Copy] would allocate for each call.
type copyBuffer [32 << 10]byte

var copyBuffers = sync.Pool{New: func() any { return new(copyBuffer) }}

// ReadFrom implements [io.ReaderFrom].
func (c *BareConn) ReadFrom(r io.Reader) (int64, error) {
	buffer := copyBuffers.Get().(*copyBuffer)
	defer copyBuffers.Put(buffer)
	return io.CopyBuffer(struct{ io.Writer }{c}, r, buffer[:])
}

// WriteTo implements [io.WriterTo].
func (c *BareConn) WriteTo(w io.Writer) (int64, error) { return io.Copy(w, struct{ io.Reader }{c}) }

// Close closes the connection, and interrupts whatever waits for it.
func (c *BareConn) Close() error {
	if fd := c.takeDescriptor(); fd >= 0 {
		return netError("close", unix.Close(fd))
	}
	c.mu.Lock()
	file, err := c.fileLocked()
	c.mu.Unlock()
	if file != nil {
		err = file.Close()
	}
	return netError("close", err)
}

// takeDescriptor leaves c closed and returns its descriptor. It returns -1 and changes nothing if c is closed or has had to wait.
func (c *BareConn) takeDescriptor() (fd int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fd = c.fd
	c.fd = -1
	return fd
}

// SetDeadline implements [net.Conn].
func (c *BareConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements [net.Conn].
func (c *BareConn) SetReadDeadline(t time.Time) error {
	return c.setDeadline(&c.readDeadline, (*os.File).SetReadDeadline, t)
}

// SetWriteDeadline implements [net.Conn].
func (c *BareConn) SetWriteDeadline(t time.Time) error {
	return c.setDeadline(&c.writeDeadline, (*os.File).SetWriteDeadline, t)
}

func (c *BareConn) setDeadline(own *time.Time, ofFile func(*os.File, time.Time) error, t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	*own = t
	if c.fd >= 0 {
		return nil
	}
	file, err := c.fileLocked()
	if file != nil {
		err = ofFile(file, t)
	}
	return netError("set", err)
}

// SyscallConn implements [syscall.Conn].
func (c *BareConn) SyscallConn() (syscall.RawConn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	file, err := c.fileLocked()
	if err != nil {
		return nil, err
	}
	return file.SyscallConn()
}

// Control calls f with the descriptor. Unlike SyscallConn, it does not give the socket to Go's poller.
func (c *BareConn) Control(f func(fd uintptr)) error {
	return c.control(func(fd int) error {
		f(uintptr(fd))
		return nil
	})
}

// control calls f with the descriptor, under the lock.
func (c *BareConn) control(f func(fd int) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.fd >= 0 {
		return f(c.fd)
	}
	file, err := c.fileLocked()
	if err != nil {
		return err
	}
	raw, err := file.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = raw.Control(func(fd uintptr) { failed = f(int(fd)) })
	return errors.Join(err, failed)
}

// CloseWrite ends what this side sends.
func (c *BareConn) CloseWrite() error {
	return netError("close", c.control(func(fd int) error { return unix.Shutdown(fd, unix.SHUT_WR) }))
}

// SetLinger is that of [net.TCPConn].
func (c *BareConn) SetLinger(seconds int) error {
	var linger unix.Linger
	if seconds >= 0 {
		linger = unix.Linger{Onoff: 1, Linger: int32(seconds)}
	}
	return netError("set", c.control(func(fd int) error { return unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &linger) }))
}

// LocalAddr implements [net.Conn].
func (c *BareConn) LocalAddr() net.Addr { return c.address(&c.local, unix.Getsockname) }

// RemoteAddr implements [net.Conn].
func (c *BareConn) RemoteAddr() net.Addr { return c.address(&c.remote, unix.Getpeername) }

// address returns an empty address if the connection has ended before the first call.
func (c *BareConn) address(known *net.Addr, ask func(fd int) (unix.Sockaddr, error)) net.Addr {
	_ = c.control(func(fd int) error {
		if *known != nil {
			return nil
		}
		found, err := ask(fd)
		switch a := found.(type) {
		case *unix.SockaddrInet4:
			*known = net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port)))
		case *unix.SockaddrInet6:
			*known = net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.AddrFrom16(a.Addr), uint16(a.Port)))
		}
		return err
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	if *known == nil {
		return new(net.TCPAddr)
	}
	return *known
}

// bareListener accepts connections without giving them to Go's poller, from which a loop would have to take them again.
type bareListener struct {
	*net.TCPListener
	// Package net does not let others wait for a listener, so Accept waits for a duplicate of its descriptor.
	duplicate *os.File
	socket    syscall.RawConn
	// areOptionsInherited is set once a connection has come with the TCP options of the listener. Those that were queued
	// before this process got the socket do not, and in some sandboxes none does.
	areOptionsInherited bool
}

// BareListener returns a listener whose connections are of the type [*BareConn], or else ln itself. Only closing the result
// stops it from accepting.
func BareListener(ln *net.TCPListener) net.Listener {
	duplicate, err := ln.File()
	if err != nil {
		return ln
	}
	socket, err := duplicate.SyscallConn()
	if err == nil {
		err = socket.Control(setTCPOptions)
	}
	if err != nil {
		duplicate.Close()
		return ln
	}
	return &bareListener{TCPListener: ln, duplicate: duplicate, socket: socket}
}

// Accept implements [net.Listener], for one goroutine at a time.
func (l *bareListener) Accept() (net.Conn, error) {
	conn := new(BareConn)
	var errno syscall.Errno
	err := l.socket.Read(func(listener uintptr) (isDone bool) {
		conn.fd, conn.remote, errno = rawAccept(int(listener))
		return errno != syscall.EAGAIN
	})
	switch {
	case err != nil: // There is no deadline, so only Close ends the wait.
		return nil, netError("accept", net.ErrClosed)
	case errno != 0:
		return nil, netError("accept", os.NewSyscallError("accept4", errno))
	}
	l.areOptionsInherited = l.areOptionsInherited || hasTCPOptions(conn.fd)
	if !l.areOptionsInherited {
		setTCPOptions(uintptr(conn.fd))
	}
	return conn, nil
}

// Close implements [net.Listener].
func (l *bareListener) Close() error { return errors.Join(l.duplicate.Close(), l.TCPListener.Close()) }
