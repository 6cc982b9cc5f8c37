package testenv

import (
	"net"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

// Linux reports whether the tests run on Linux. It is false in the simulation of macOS, .ci/portable.
const Linux = runtime.GOOS == "linux"

// LinuxFeature is something that Halley or its tests have only on Linux.
type LinuxFeature string

// The reasons for which a test may be skipped on other systems.
const (
	Epoll           LinuxFeature = "epoll, for the balancer's event loops and the comet's parked connections"
	Hangups         LinuxFeature = "noticing that a client hangs up while its request waits"
	LoopbackRange   LinuxFeature = "loopback addresses other than 127.0.0.1"
	PeerCredentials LinuxFeature = "the credentials of a Unix socket's peer"
	ProcFiles       LinuxFeature = "the files in /proc"
	TCPState        LinuxFeature = "the kernel's view of a TCP connection"
)

// NeedLinux skips the test on other systems. It does not probe for the feature, so on Linux the test always runs,
// and fails if the feature is missing.
func NeedLinux(tb testing.TB, feature LinuxFeature) {
	tb.Helper()
	if !Linux {
		tb.Skipf("skipped: needs Linux (%s)", feature)
	}
}

// LoopbackIP returns ip, an address in 127.0.0.0/8, on Linux. Other systems can bind only 127.0.0.1, so it returns
// that there. A test that depends on distinct addresses calls [NeedLinux] with [LoopbackRange] instead.
func LoopbackIP(ip net.IP) net.IP {
	if Linux {
		return ip
	}
	return net.IPv4(127, 0, 0, 1)
}

// SocketPath returns an unused path for a Unix socket, in a folder that is removed when the test ends. A path below
// tb.TempDir contains the test's name, and on macOS often exceeds the 103 bytes that a socket's path may have.
func SocketPath(tb testing.TB) string {
	tb.Helper()
	dir, err := os.MkdirTemp("", "socket") //nolint:usetesting // tb.TempDir is too long for a socket
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { os.RemoveAll(dir) })
	return filepath.Join(dir, "s")
}
