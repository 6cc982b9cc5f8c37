package netpoll

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
)

// Read is conn.Read, but its system calls bypass Go's scheduler if conn is a plain socket. In a process that was idle, an
// ordinary call wakes the runtime's monitor thread, which then polls until the process is idle again. While that thread sleeps,
// nothing preempts a goroutine that computes for long. The next timer or ordinary call wakes it.
func Read(conn net.Conn, p []byte) (int, error) {
	raw := rawConnOf(conn)
	if raw == nil || len(p) == 0 {
		return conn.Read(p)
	}
	o := sysOps.Get().(*sysOp)
	defer o.release()
	o.buf = p
	if err := raw.Read(o.readOrWait); err != nil || o.err != nil {
		return 0, transferError("read", conn, err, o.err)
	} else if o.n == 0 {
		return 0, io.EOF
	}
	return o.n, nil
}

// Write is to conn.Write what [Read] is to conn.Read.
func Write(conn net.Conn, p []byte) (int, error) {
	raw := rawConnOf(conn)
	if raw == nil || len(p) == 0 {
		return conn.Write(p)
	}
	o := sysOps.Get().(*sysOp)
	defer o.release()
	o.buf = p
	if err := raw.Write(o.writeOrWait); err != nil || o.err != nil {
		return len(p) - len(o.buf), transferError("write", conn, err, o.err)
	}
	return len(p), nil
}

// tryReading reports whether the read is over.
func (o *sysOp) tryReading(fd uintptr) bool {
	o.err = nil
	o.read(fd)
	return !errors.Is(o.err, syscall.EAGAIN)
}

// tryWriting reports whether the write is over. It leaves in buf what has not been written.
func (o *sysOp) tryWriting(fd uintptr) bool {
	for o.err = nil; len(o.buf) > 0 && o.err == nil; o.buf = o.buf[o.n:] {
		o.n = 0
		o.write(fd)
	}
	return !errors.Is(o.err, syscall.EAGAIN)
}

// transferError returns what package net would, after either the wait or the system call has failed.
func transferError(op string, conn net.Conn, waitErr, callErr error) error {
	cause := errors.Unwrap(waitErr)
	if waitErr == nil {
		cause = os.NewSyscallError(op, callErr)
	}
	return &net.OpError{Op: op, Net: conn.LocalAddr().Network(), Source: conn.LocalAddr(), Addr: conn.RemoteAddr(), Err: cause}
}
