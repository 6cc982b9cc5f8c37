package duplex

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestHowAConnectionEndsAfterItsCloseFrame(t *testing.T) {
	t.Parallel()
	const linger = 10 * time.Second
	for name, c := range map[string]struct {
		lingers, isAnswered bool
		wantAfter           time.Duration
		wantHandled         string
	}{
		"the client closes too":        {isAnswered: true},
		"the client is silent":         {wantAfter: CloseGrace},
		"the same while it lingers":    {lingers: true, wantAfter: linger, wantHandled: "x"},
		"an answer ends the lingering": {lingers: true, isAnswered: true, wantHandled: "x"},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, o *fakeOwner, client net.Conn) {
				o.serve()
				o.StartReading(nil)
				if c.lingers {
					o.Linger(linger)
				}
				o.Close(wsframe.Restart, "")
				read(t, client, len(wsframe.CloseFrameWithReason(wsframe.Restart, "")))
				sent := time.Now()
				client.Write([]byte("x"))
				o.state()
				if c.isAnswered {
					client.Close()
				}
				handled, closes := o.state()
				for ; closes == 0 && time.Since(sent) < time.Minute; handled, closes = o.state() {
					time.Sleep(100 * time.Millisecond)
				}
				if after := time.Since(sent); after != c.wantAfter || handled != c.wantHandled {
					t.Errorf("it has ended after %v and the frames %q, want %v and %q", after, handled, c.wantAfter, c.wantHandled)
				}
				if !o.HasEnded() || o.HasClosedInOrder() != c.isAnswered {
					t.Errorf("it has ended: %v, and in order: %v; want true and %v", o.HasEnded(), o.HasClosedInOrder(), c.isAnswered)
				}
			})
		})
	}
}

func TestClientThatDoesNotTakeTheCloseFrameIsNotWaitedFor(t *testing.T) {
	run(t, func(t *testing.T, o *fakeOwner, _ net.Conn) {
		o.StartReading(nil)
		o.Close(wsframe.Restart, "")
		time.Sleep(CloseGrace)
		if _, closes := o.state(); closes != 1 || o.HasClosedInOrder() {
			t.Errorf("got %d ends, in order: %v; want one that is not in order", closes, o.HasClosedInOrder())
		}
	})
}

func TestClientThatLeavesBeforeTheCloseFrameHasNotClosedInOrder(t *testing.T) {
	run(t, func(t *testing.T, o *fakeOwner, client net.Conn) {
		o.StartReading(nil)
		client.Close()
		if _, closes := o.state(); closes != 1 || o.HasClosedInOrder() {
			t.Errorf("got %d ends, in order: %v; want one that is not in order", closes, o.HasClosedInOrder())
		}
	})
}

// unwritable is a connection whose writes fail when the test says so.
type unwritable struct {
	net.Conn
	isReset bool
	fail    chan struct{}
}

func (c *unwritable) Write([]byte) (int, error)       { <-c.fail; return 0, io.ErrClosedPipe }
func (c *unwritable) WasReset() bool                  { return c.isReset }
func (c *unwritable) OnHangup(func()) (cancel func()) { return func() {} }

func TestInputIsHandledAfterAFailedWrite(t *testing.T) {
	t.Parallel()
	for name, isReset := range map[string]bool{"a reset sets no time limit": true, "another error sets one": false} {
		t.Run(name, func(t *testing.T) {
			if isReset {
				testenv.NeedLinux(t, testenv.TCPState)
			}
			run(t, func(t *testing.T, o *fakeOwner, _ net.Conn) {
				conn := &unwritable{Conn: o.conn, isReset: isReset, fail: make(chan struct{})}
				o.conn, o.replySize = conn, replyLimit
				o.StartReading([]byte("abcd"))
				if handled, _ := o.state(); handled != "ab" {
					t.Errorf("the frames %q are handled, want the reader to pause after \"ab\"", handled)
				}
				close(conn.fail)
				time.Sleep(CloseGrace)
				if handled, closes := o.state(); handled != "abcd" || (closes == 0) != isReset {
					t.Errorf("got the frames %q and %d ends, want all frames, and an end only without a reset", handled, closes)
				}
			})
		})
	}
}
