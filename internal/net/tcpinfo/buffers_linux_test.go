package tcpinfo

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestReceiveBufferIsLimitedOnlyWhereThatDoesNoHarm(t *testing.T) {
	t.Parallel()
	testenv.NeedLinux(t, testenv.TCPState)
	for _, tc := range []struct {
		name         string
		size         int
		maxRoundTrip time.Duration
		isResized    bool
	}{
		{"a near peer", 300_000, time.Minute, true},
		{"a distant peer", 300_000, time.Nanosecond, false},
		{"a larger window was offered", 10_000, time.Minute, false},
	} {
		conn, _ := testenv.TCPPair(t)
		socket := SocketOf(conn)
		LimitReceiveBuffer(socket, tc.size, tc.maxRoundTrip)
		var got int
		_ = socket.Control(func(fd uintptr) { got, _ = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF) })
		if (got == tc.size) != tc.isResized {
			t.Errorf("%+v: the buffer has %d bytes", tc, got)
		}
	}
}
