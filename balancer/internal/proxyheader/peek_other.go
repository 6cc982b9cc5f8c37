//go:build !unix

package proxyheader

import (
	"errors"
	"syscall"
)

// Supported is false, since this system cannot peek at a socket.
const Supported = false

// Peek is never called here: the balancer's Config.Validate refuses the protocol.
func Peek(syscall.Conn, []byte) (n int, status Status, err error) {
	return 0, Incomplete, errors.ErrUnsupported
}
