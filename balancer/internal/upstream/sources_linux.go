package upstream

import (
	"errors"
	"fmt"
	"net/netip"
	"os"

	"github.com/halleycomet/halley/balancer/internal/shortage"
	"golang.org/x/sys/unix"
)

// SupportsSources says whether this system can dial from [Sources].
const SupportsSources = true

// bindSource gives a socket its local address. The port is chosen when it connects, or all comets would share one range.
func bindSource(fd uintptr, from netip.Addr) error {
	_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1) // some sandboxes lack it
	var local unix.Sockaddr = &unix.SockaddrInet6{Addr: from.As16()}
	if from.Is4() {
		local = &unix.SockaddrInet4{Addr: from.As4()}
	}
	err := unix.Bind(int(fd), local)
	if errors.Is(err, unix.EADDRNOTAVAIL) {
		return fmt.Errorf("bind %v: %w", from, shortage.ErrSource)
	}
	return os.NewSyscallError("bind", err)
}
