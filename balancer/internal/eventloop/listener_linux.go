package eventloop

import (
	"errors"
	"net"
	"os"
	"syscall"
)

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
