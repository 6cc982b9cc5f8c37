// Package shortage tells the errors that mean that this machine has run out of something from those that say something
// about a comet.
package shortage

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Resource is what the machine lacks. It is the metric label.
type Resource string

const (
	None    Resource = ""
	Ports   Resource = "ports"   // local ports for connections to one comet
	Files   Resource = "files"   // descriptors
	Buffers Resource = "buffers" // the kernel's memory
	Sources Resource = "sources" // a configured source address is gone
)

// Limits names, for each resource, what the operator has to change.
var Limits = map[Resource]string{
	Ports:   "net.ipv4.ip_local_port_range, comet-sources",
	Files:   "ulimit -n, fs.file-max",
	Buffers: "memory, net.ipv4.tcp_mem, fs.epoll.max_user_watches",
	Sources: "comet-sources",
}

// ErrSource means that a socket could not be bound to its source address.
var ErrSource = errors.New("not an address of this machine")

// Of returns the resource whose lack caused err, or None.
func Of(err error) Resource {
	switch {
	case errors.Is(err, ErrSource):
		return Sources
	case errors.Is(err, syscall.EADDRNOTAVAIL), errors.Is(err, syscall.EADDRINUSE):
		return Ports
	case wraps(err, syscall.EMFILE), wraps(err, syscall.ENFILE):
		return Files
	case wraps(err, syscall.ENOBUFS), wraps(err, syscall.ENOMEM), wraps(err, syscall.ENOSPC):
		return Buffers
	}
	return None
}

// wraps is errors.Is, but also looks into the error of a lookup, which keeps only the text of its cause.
func wraps(err error, errno syscall.Errno) bool {
	lookup, ok := errors.AsType[*net.DNSError](err)
	return errors.Is(err, errno) || (ok && strings.HasSuffix(lookup.Err, errno.Error()))
}

// ClarifyDial returns the error of a dial in a form that [Of] cannot mistake. The kernel has one error both for a lack
// of ports and for an address that it can never reach, as with IPv6 turned off. Connecting a UDP socket, which sends
// nothing, fails only in the second case.
func ClarifyDial(err error, to netip.AddrPort) error {
	if !errors.Is(err, syscall.EADDRNOTAVAIL) {
		return err
	}
	probe, failed := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(to))
	if failed == nil {
		probe.Close()
	}
	if errors.Is(failed, syscall.EADDRNOTAVAIL) {
		return fmt.Errorf("dial %v: no local address fits: %w", to, syscall.ENETUNREACH)
	}
	return err
}

// NewPortCounter returns a function that tells how many connections one local address can have to one comet, or 0 if the system does
// not say. Each health check calls it, so it asks the system only once a second.
func NewPortCounter() func() int { return newPortCounter(countPorts) }

func newPortCounter(count func() int) func() int {
	var mu sync.Mutex
	var ports int
	var readAt time.Time
	return func() int {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(readAt) >= time.Second {
			ports, readAt = count(), time.Now()
		}
		return ports
	}
}

func countPorts() int {
	text, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range") // also for IPv6
	if err != nil {
		return 0
	}
	var first, last int
	if _, err := fmt.Sscan(string(text), &first, &last); err != nil {
		return 0
	}
	return last - first + 1
}
