package duplex

import (
	"io"
	"math"
	"net"
	"testing"
	"testing/synctest"

	"github.com/halleycomet/halley/internal/net/wsframe"
)

func TestHeldFramesKeepTheirOrderAndDelayNoMessage(t *testing.T) {
	run(t, func(t *testing.T, o *fakeOwner, client net.Conn) {
		mustRead := func(want string) {
			t.Helper()
			synctest.Wait()
			o.serve(".") // If another frame had been released, it would come before the next mustRead's.
			if got := read(t, client, len(want)+1); got != want+"." {
				t.Fatalf("got %q, want %q", got, want+".")
			}
		}
		o.held.queued = math.MaxUint32 - 2
		o.QueueFrame([]byte("a"))
		first := o.QueueHeldFrame([]byte("bb"))
		o.QueueFrame([]byte("c"))
		second := o.QueueHeldFrame([]byte("dd"))
		o.QueueFrame([]byte("e"))
		mustRead("a")
		o.ReleaseFrames(first)
		mustRead("bb")
		o.ReleaseFrames(second)
		mustRead("cdde")

		o.QueueHeldFrame([]byte("f"))
		o.ReleaseFrames(second)
		mustRead("")
		o.Close(wsframe.Normal, "")
		if got, _ := io.ReadAll(client); string(got) != "f"+string(wsframe.CloseFrameWithReason(wsframe.Normal, "")) {
			t.Errorf("got %q at the close, want the held frame first", got)
		}
	})
}
