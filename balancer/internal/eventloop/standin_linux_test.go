package eventloop

import (
	"net"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// readopt takes a connection back, and returns a channel with its events other than Writable.
func readopt(t *testing.T, l *Loop, bare *BareConn) <-chan Events {
	t.Helper()
	s, told := new(Socket), make(chan Events, 10)
	h := handlerFunc(func(_ *Socket, e Events) {
		if e != Writable {
			told <- e
		}
	})
	do(t, l, func() {
		if err := l.Adopt(s, bare, h); err != nil {
			t.Error(err)
		}
	})
	return told
}

func TestSocketThatHasMissedNothingIsNotRegisteredAgain(t *testing.T) {
	t.Parallel()
	l, _ := startLoop(t)
	client, first := adopted(t, l, new(echo))
	do(t, l, func() {
		before := l.generation
		if err := l.Adopt(new(Socket), first.ReleaseBare(), new(echo)); err != nil || l.generation != before {
			t.Errorf("the socket was registered %d more times (%v), want none", l.generation-before, err)
		}
	})
	client.SetDeadline(time.Now().Add(time.Minute))
	client.Write([]byte("x"))
	if _, err := client.Read(make([]byte, 1)); err != nil {
		t.Errorf("no echo: %v", err)
	}
}

func TestReturningSocketGetsAFirstEvent(t *testing.T) {
	t.Parallel()
	l, _ := startLoop(t)
	told := make(chan Events, 10)
	h := handlerFunc(func(_ *Socket, e Events) { told <- e })
	_, first := adopted(t, l, h)
	receive(t, told, "the kernel's first event")
	do(t, l, func() {
		if err := l.Adopt(new(Socket), first.ReleaseBare(), h); err != nil {
			t.Error(err)
		}
	})
	if e := receive(t, told, "the first event after the return"); e != Writable {
		t.Errorf("got the events %b, want Writable", e)
	}
}

func TestReturningSocketIsToldWhatItsFormerHandlerHasLeft(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		act  func(client *net.TCPConn)
		want Events
	}{
		"data":    {func(client *net.TCPConn) { client.Write([]byte("xy")) }, Readable},
		"the end": {func(client *net.TCPConn) { client.CloseWrite() }, Hangup},
	} {
		t.Run(name+" before it left", func(t *testing.T) {
			l, _ := startLoop(t)
			released := make(chan *BareConn, 1)
			client, _ := adopted(t, l, handlerFunc(func(s *Socket, e Events) {
				if e&c.want != 0 {
					s.Read(make([]byte, 1))
					released <- s.ReleaseBare()
				}
			}))
			c.act(client)
			told := readopt(t, l, receive(t, released, "the release"))
			if e := receive(t, told, "the event"); e&c.want == 0 {
				t.Errorf("got the events %b, want %b", e, c.want)
			}
		})
		t.Run(name+" while it was away", func(t *testing.T) {
			l, _ := startLoop(t)
			client, s := adopted(t, l, handlerFunc(func(*Socket, Events) {}))
			var bare *BareConn
			seen := make(chan Events, 1)
			do(t, l, func() {
				bare = s.ReleaseBare()
				bare.standIn.handler = handlerFunc(func(s *Socket, e Events) {
					bare.standIn.Ready(s, e)
					if !s.Open() {
						seen <- e
					}
				})
				c.act(client)
			})
			t.Cleanup(func() { bare.Close() })
			if e := receive(t, seen, "the stand-in's event"); e&c.want == 0 {
				t.Fatalf("the stand-in got the events %b, want %b", e, c.want)
			}
			told := readopt(t, l, bare)
			if e := receive(t, told, "the event"); e&c.want == 0 {
				t.Errorf("got the events %b, want %b", e, c.want)
			}
		})
	}
}

func TestSlotOfASocketThatNeverReturnsIsFreed(t *testing.T) {
	t.Parallel()
	l, _ := startLoop(t)
	_, bare := releasedBare(t, l)
	bare.Close()
	testenv.Until(t, 20*time.Second, "the slot is free", func() (isFree bool) {
		do(t, l, func() { isFree = len(l.free) == len(l.slots) })
		return isFree
	})
}
