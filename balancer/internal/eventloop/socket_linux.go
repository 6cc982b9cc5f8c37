package eventloop

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/internal/net/rawio"
)

// Socket is a TCP socket in a [Loop]. Embed it by value in the struct that uses it, and do not move or
// copy it while it is open. The zero value is closed.
type Socket struct {
	loop       *Loop // nil: closed
	handler    Handler
	fd         int
	slot       int32
	generation int32
	dialing    bool
	pending    bool
	untaken    Events // what the kernel has reported and will not report again: Readable until a short read, and Hangup
	failure    int32  // errno of a failed dial
	tls        *TLS   // nil: plain TCP
	turn       turn

	// the deadline
	timeouts   *Timeouts // nil: none
	prev, next *Socket
	due        time.Duration
}

// Adopt moves a connection into the loop, and leaves conn closed. The Close method of any wrapper around conn is not
// called. On failure, conn is unchanged. The handler gets Writable as soon as there is room to write, but not during the call.
func (l *Loop) Adopt(s *Socket, conn Conn, h Handler) error {
	if l.file == nil {
		return ErrNoLoop
	}
	if bare, ok := conn.(*BareConn); ok && l.adoptBare(s, bare, h) {
		return nil
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return fmt.Errorf("eventloop: adopt: %w", err)
	}
	var failed error
	fd := -1
	if err := raw.Control(func(own uintptr) {
		for {
			fd, failed = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 0)
			if !isOutOfFiles(failed) || !l.reserve.release() {
				return
			}
		}
	}); err != nil || failed != nil {
		return fmt.Errorf("eventloop: adopt: %w", errors.Join(err, failed))
	}
	*s = Socket{loop: l, handler: h, fd: fd}
	if err := l.register(s, unix.EPOLL_CTL_ADD); err != nil {
		unix.Close(fd)
		s.loop = nil
		return fmt.Errorf("eventloop: adopt: %w", err)
	}
	conn.Close()
	l.reserve.fill()
	return nil
}

// adoptBare takes the descriptor of a connection that has never had to wait, and reports whether that was possible.
func (l *Loop) adoptBare(s *Socket, conn *BareConn, h Handler) bool {
	conn.mu.Lock()
	defer conn.mu.Unlock()
	if conn.fd < 0 {
		return false
	}
	operation := unix.EPOLL_CTL_MOD // That also reports the events which the loop has ignored.
	if conn.watcher != l {
		conn.leaveWatcherLocked()
		operation = unix.EPOLL_CTL_ADD
	}
	*s = Socket{loop: l, handler: h, fd: conn.fd}
	if !conn.standIn.giveSlotTo(s) && l.register(s, operation) != nil {
		s.loop = nil
		return false
	}
	conn.fd = -1
	return true
}

// Dial starts connecting and does not wait. The handler gets Writable on success, or Hangup on failure
// (see Err). Immediate failures, such as running out of descriptors, are returned. bind, unless nil, is called
// before the socket connects.
func (l *Loop) Dial(s *Socket, addr netip.AddrPort, bind func(fd uintptr, to netip.Addr) error, h Handler) error {
	if l.file == nil {
		return ErrNoLoop
	}
	to := sockaddrOf(addr)
	fd, err := unix.Socket(int(to.Addr.Family), unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, unix.IPPROTO_TCP)
	if err != nil {
		return os.NewSyscallError("socket", err)
	}
	if bind != nil {
		if err := bind(uintptr(fd), addr.Addr()); err != nil {
			unix.Close(fd)
			return err
		}
	}
	setTCPOptions(uintptr(fd))
	if err := rawConnect(fd, &to); err != nil && !errors.Is(err, unix.EINPROGRESS) {
		unix.Close(fd)
		return os.NewSyscallError("connect", err)
	}
	*s = Socket{loop: l, handler: h, fd: fd, dialing: true}
	if err := l.register(s, unix.EPOLL_CTL_ADD); err != nil {
		unix.Close(fd)
		s.loop = nil
		return fmt.Errorf("eventloop: dial: %w", err)
	}
	return nil
}

// Loop returns the socket's loop, or nil if the socket is closed.
func (s *Socket) Loop() *Loop { return s.loop }

// Open tells whether the socket is in its loop.
func (s *Socket) Open() bool { return s.loop != nil }

// Err is why a dial failed.
func (s *Socket) Err() error {
	if s.failure == 0 {
		return nil
	}
	return os.NewSyscallError("connect", syscall.Errno(s.failure))
}

// Read reads the available data. It returns ErrAgain if there is none, ErrYield if the socket's turn is
// over, and io.EOF at the end of the stream.
func (s *Socket) Read(p []byte) (int, error) {
	switch {
	case s.loop == nil:
		return 0, net.ErrClosed
	case s.yieldIfTurnOver():
		return 0, ErrYield
	case s.turn.unread != nil:
		return s.readPushedBack(p), nil
	case s.tls != nil:
		return s.readTLS(p)
	}
	return s.readTCP(p)
}

func (s *Socket) readTCP(p []byte) (int, error) {
	n, errno := rawio.Read(s.fd, p)
	if n < len(p) {
		s.untaken &^= Readable
	}
	switch {
	case errno == syscall.EAGAIN:
		return 0, ErrAgain
	case errno != 0:
		return 0, os.NewSyscallError("read", errno)
	case n == 0 && len(p) > 0:
		return 0, io.EOF
	}
	s.Spend(readCost + n)
	return n, nil
}

// Write writes as much of p as fits, and returns ErrAgain if some remains. A Writable event signals
// more room. With TLS, Write may return len(p) with ErrAgain: all of p was accepted, but part is still
// buffered. A later Write, even an empty one, succeeds only once that part is flushed.
func (s *Socket) Write(p []byte) (int, error) {
	switch {
	case s.loop == nil:
		return 0, net.ErrClosed
	case s.tls != nil:
		return s.writeTLS(p)
	}
	return s.writeTCP(p)
}

func (s *Socket) writeTCP(p []byte) (int, error) {
	written := 0
	for written < len(p) {
		n, errno := rawio.Write(s.fd, p[written:])
		switch {
		case errno == syscall.EAGAIN:
			return written, ErrAgain
		case errno != 0:
			return written, os.NewSyscallError("write", errno)
		}
		written += n
	}
	return written, nil
}

// MadeProgress reports whether any TLS bytes buffered by Write have been flushed since the last call to MadeProgress.
func (s *Socket) MadeProgress() bool {
	if s.tls == nil {
		return false
	}
	moved := s.tls.transport.progressed
	s.tls.transport.progressed = false
	return moved
}

// Quiet reports whether the peer still has the connection open and there is nothing to read. TLS may have bytes of its own to
// read or in its buffer, so with TLS it uses [Socket.Peek].
func (s *Socket) Quiet() bool {
	switch {
	case s.loop == nil, s.turn.unread != nil:
		return false
	case s.tls == nil:
		return rawPeek(s.fd) == syscall.EAGAIN
	}
	_, err := s.Peek(1)
	isQuiet := errors.Is(err, ErrAgain)
	if !isQuiet {
		s.postReadable() // The kernel no longer reports what has been read.
	}
	return isQuiet
}

// Pending reports whether the loop has an undelivered read event (data or EOF) for the socket.
// It makes no system call, so unlike [Socket.Quiet] it misses anything that arrived after the current batch was
// fetched.
func (s *Socket) Pending() bool { return s.pending || s.turn.due }

// Control calls f with the descriptor, for options of the socket.
func (s *Socket) Control(f func(fd uintptr)) error {
	if s.loop == nil {
		return net.ErrClosed
	}
	f(uintptr(s.fd))
	return nil
}

// CloseWrite ends what this side sends.
func (s *Socket) CloseWrite() error {
	switch {
	case s.loop == nil:
		return net.ErrClosed
	case s.tls != nil:
		return s.closeWriteTLS()
	}
	return s.CloseWriteTCP()
}

// CloseWriteTCP is CloseWrite without the close_notify of TLS.
func (s *Socket) CloseWriteTCP() error {
	return os.NewSyscallError("shutdown", rawShutdown(s.fd))
}

// Close closes the socket; more than once is harmless.
func (s *Socket) Close() {
	switch {
	case s.loop == nil:
	case s.tls != nil:
		s.closeTLS()
	default:
		s.closeTCP()
	}
}

func (s *Socket) closeTCP() {
	s.unregister()
	rawClose(s.fd) // also removes the socket from the epoll set, since this is its only descriptor
	s.fd = -1
}

// Abort closes the socket with a TCP reset.
func (s *Socket) Abort() {
	if s.loop == nil {
		return
	}
	_ = unix.SetsockoptLinger(s.fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
	s.closeTCP()
}

// Release hands the socket to the Go runtime as an ordinary connection. The Socket is closed; on
// failure, so is the connection. If the socket used TLS, pass the connection to [TLS.SetConn] to continue.
func (s *Socket) Release() (net.Conn, error) {
	if s.loop == nil {
		return nil, net.ErrClosed
	}
	l := s.loop
	l.unwatch(s.fd)
	file := os.NewFile(uintptr(s.leaveLoop()), "")
	conn, err := net.FileConn(file) // duplicates the descriptor
	for isOutOfFiles(err) && l.reserve.release() {
		conn, err = net.FileConn(file)
	}
	file.Close()
	l.reserve.fill()
	if err != nil {
		return nil, fmt.Errorf("eventloop: release: %w", err)
	}
	return conn, nil
}

// leaveLoop closes the Socket, and returns its descriptor, which stays open and in the epoll set.
func (s *Socket) leaveLoop() (fd int) {
	s.unregister()
	fd = s.fd
	s.fd = -1
	return fd
}

func (s *Socket) unregister() {
	s.ClearTimeout()
	l := s.loop
	if l.slots[s.slot] == s { // Otherwise it has passed its slot on.
		l.slots[s.slot] = nil
		l.free = append(l.free, s.slot)
	}
	if s.tls != nil {
		s.tls.transport.sock, s.tls = nil, nil
	}
	s.loop = nil
}
