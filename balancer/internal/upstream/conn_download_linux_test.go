package upstream

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestOnlyAClientThatReadsEnlargesTheReceiveBuffer(t *testing.T) {
	t.Parallel()
	testenv.NeedLinux(t, testenv.TCPState)
	w, _ := NewPool(t, nil).Take(true)
	defer w.Close()
	for _, step := range []struct {
		length int64
		want   bufferState
	}{{1, bufferSmall}, {provenLength, bufferSmall}, {provenLength + 1, bufferFinal}, {1, bufferFinal}} {
		w.LimitReceiveBuffer(step.length)
		var size int
		_ = w.kernelSocket().Control(func(fd uintptr) { size, _ = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF) })
		if w.buffer != step.want || (step.want == bufferSmall && size > smallBuffer) {
			t.Errorf("%+v: the buffer has the state %d and %d bytes", step, w.buffer, size)
		}
	}
}
