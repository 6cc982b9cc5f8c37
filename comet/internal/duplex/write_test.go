package duplex

import (
	"io"
	"math"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/halleycomet/halley/internal/net/wsframe"
)

// blockWriter has the writer wait for the client to read one byte.
func blockWriter(o *fakeOwner) {
	o.QueueFrame([]byte("."))
	synctest.Wait()
}

func TestOrderOfAWrite(t *testing.T) {
	run(t, func(t *testing.T, o *fakeOwner, client net.Conn) {
		blockWriter(o)
		o.QueueFrame([]byte("reply "))
		o.serve("first ", "second ")
		o.QueuePong([]byte("old pong "))
		o.QueuePong([]byte("pong "))
		o.Close(wsframe.Normal, "")
		o.Close(wsframe.GoingAway, "")
		o.QueueFrame([]byte("late reply "))
		o.QueuePong([]byte("late pong "))
		got, _ := io.ReadAll(client)
		if want := ".pong first second reply " + string(wsframe.CloseFrameWithReason(wsframe.Normal, "")); string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// Nothing may follow a close frame.
func TestClosingSocketQueuesNoPong(t *testing.T) {
	run(t, func(t *testing.T, o *fakeOwner, _ net.Conn) {
		o.Close(wsframe.GoingAway, "")
		synctest.Wait()
		o.QueuePong([]byte("pong"))
		if o.pong != nil {
			t.Errorf("the pong %q is queued, want none", o.pong)
		}
	})
}

func TestMessagesThatWereNotFullyWrittenGoBack(t *testing.T) {
	t.Parallel()
	first, second, third := text("first"), text(strings.Repeat("2", 2*WriteChunk)), text("third")
	for name, c := range map[string]struct {
		leave func(*fakeOwner)
		rest  int // bytes that the client still gets
		want  []text
	}{
		"the connection is aborted":    {(*fakeOwner).Abort, 0, []text{second, third}},
		"the connection is superseded": {(*fakeOwner).CloseSuperseded, 0, []text{second, third}},
		"the source leaves":            {func(o *fakeOwner) { o.SetSource(nil) }, len(second) - 1, []text{third}},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, o *fakeOwner, client net.Conn) {
				q := o.serve(first, second, third)
				read(t, client, len(first)+1)
				synctest.Wait()
				c.leave(o)
				synctest.Wait()
				read(t, client, c.rest)
				o.state()
				if !slices.Equal(q.unwritten, c.want) || q.isLeased {
					t.Errorf("the source has %d messages and a lease: %v, want %d and none", len(q.unwritten), q.isLeased, len(c.want))
				}
			})
		})
	}
}

func TestInspectFindsOutputWithoutAWriter(t *testing.T) {
	t.Parallel()
	c := &Conn[text, *queue]{unwritten: true}
	if faults := c.Inspect().Faults; len(faults) != 1 {
		t.Errorf("got the faults %q, want one", faults)
	}
}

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
