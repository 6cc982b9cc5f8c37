package cli

import (
	"errors"
	"fmt"
	"net"
	"syscall"

	"github.com/halleycomet/halley/internal/net/perimeter"
)

// Resolve completes an address of this node whose host is missing, or is one of the node's
// networks or interfaces (see ownaddr.go). Other addresses stay unchanged. If several addresses fit, or
// none, the error lists those of the node.
func Resolve(addr string) (string, error) {
	return resolveAddr(addr, false, ownAddrs)
}

// ResolveReachable is Resolve for an address that other nodes will dial. It also replaces 0.0.0.0 and
// [::], which nobody can dial.
func ResolveReachable(addr string) (string, error) {
	return resolveAddr(addr, true, ownAddrs)
}

func resolveAddr(addr string, dialled bool, interfaces func() ([]ownAddr, error)) (string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "", fmt.Errorf("%q is not HOST:PORT or :PORT", addr)
	}
	if dialled && perimeter.Unspecified(addr) {
		host = ""
	}
	own, err := resolveHost(host, interfaces)
	if err != nil {
		return "", fmt.Errorf("%q: %w", addr, err)
	}
	return net.JoinHostPort(own, port), nil
}

// Listen listens on the address of a setting.
func Listen(setting, addr string) (net.Listener, error) {
	addr, err := Resolve(addr)
	if err != nil {
		return nil, fmt.Errorf("--%s: %w; use 0.0.0.0:PORT to listen on all of them", setting, err)
	}
	ln, err := net.Listen("tcp", addr)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("--%s: %w: another program uses this port; choose another, or 0 for a free one", setting, err)
	case err != nil:
		return nil, fmt.Errorf("--%s: %w", setting, err)
	}
	return ln, nil
}
