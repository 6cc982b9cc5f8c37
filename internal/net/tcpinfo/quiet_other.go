//go:build !unix

package tcpinfo

import "syscall"

// IsOpenAndIdle always returns true on this system. A closed connection is noticed when it is used.
func IsOpenAndIdle(syscall.RawConn) bool { return true }

// HasUnread always returns false on this system.
func HasUnread(syscall.RawConn) bool { return false }
