package duplex

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/internal/net/netpoll"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// An abort may come between a write and its suspension. Nothing would wake that writer again.
func TestAbortedSocketSuspendsNoWrite(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		k, _ := open(t, time.Hour)
		k.Abort()
		if k.suspendWrite(new(inFlightWrite[text, *queue])) {
			t.Error("the write is suspended, want it to go on and see the abort")
		}
	})
}

// A client must read a whole chunk within the write timeout; a byte now and then is not enough.
func TestWriteProgress(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		read  int // bytes per second
		frame int // bytes
		alive bool
	}{
		{"trickle", 100, 120, false},
		{"trickle of a large frame", 100, 2 * WriteChunk, false},
		{"just too slow", WriteChunk/10 - 500, 120, false},
		{"slow", WriteChunk / 9, 120, true},
		{"slow, large frames", WriteChunk / 9, WriteChunk, true},
		{"fast", 1 << 20, 120, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				k, client := open(t, 10*time.Second)
				for k.Inspect().Unsent < 16*WriteChunk {
					k.QueueFrame(make([]byte, c.frame))
				}
				read := make(chan struct{})
				go func() {
					defer close(read)
					buf := make([]byte, c.read)
					for {
						if _, err := io.ReadFull(client, buf); err != nil {
							return
						}
						time.Sleep(time.Second)
					}
				}()
				time.Sleep(25 * time.Second)
				if alive := !k.IsClosing(); alive != c.alive {
					t.Errorf("the connection is alive: %v, want %v", alive, c.alive)
				}
				k.Abort()
				client.Close()
				<-read
			})
		})
	}
}

// With non-blocking writes, only the time spent stalled counts towards the write timeout.
func TestWriteProgressOfParkedSockets(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		takes   int // bytes per second
		seconds int // without room
		room    bool
		alive   bool
	}{
		{"nothing", 0, 25, false, false},
		{"trickle", 100, 25, false, false},
		{"just too slow", WriteChunk/10 - 500, 25, false, false},
		{"slow", WriteChunk / 9, 25, false, true},
		{"a little at a time", 100, 5, true, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				f := &inFlightWrite[text, *queue]{progress: writeProgress{timeout: 10 * time.Second}}
				f.recordStall(0, netpoll.ErrAgain)
				for n := 0; n < c.seconds && f.progress.timeLeft() > 0; n++ {
					time.Sleep(time.Second)
					if !c.room {
						f.recordStall(c.takes, netpoll.ErrAgain)
						continue
					}
					f.recordStall(c.takes, nil)
					time.Sleep(time.Minute)
					f.recordStall(0, netpoll.ErrAgain)
				}
				if alive := f.progress.timeLeft() > 0; alive != c.alive {
					t.Errorf("the connection is alive: %v, want %v", alive, c.alive)
				}
			})
		})
	}
}

// The source may leave between a write and its suspension. Its messages would then wait for this client.
func TestWriteForAFormerSourceIsNotSuspended(t *testing.T) {
	run(t, func(t *testing.T, o *fakeOwner, _ net.Conn) {
		if o.suspendWrite(&inFlightWrite[text, *queue]{source: new(queue), leased: true}) {
			t.Error("the write is suspended, want it to go on and return the messages")
		}
	})
}

func TestWhatBecomesOfAFrameWhoseSourceLeavesBetweenTwoWrites(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		written                  int
		isSuperseded, wantGoesOn bool
		wantMessages             int
	}{
		"it has not begun":             {wantGoesOn: true},
		"it has begun":                 {written: 1, wantGoesOn: true, wantMessages: 1},
		"the connection is superseded": {written: 1, isSuperseded: true},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, o *fakeOwner, _ net.Conn) {
				w := &inFlightWrite[text, *queue]{source: new(queue), messages: []text{"first", "second"}, leased: true, off: c.written}
				if c.isSuperseded {
					o.CloseSuperseded()
					synctest.Wait()
				}
				if goesOn := o.mayWrite(w); goesOn != c.wantGoesOn || (goesOn && len(w.messages) != c.wantMessages) {
					t.Errorf("the write goes on: %v, with %d messages; want %v and %d", goesOn, len(w.messages), c.wantGoesOn, c.wantMessages)
				}
			})
		})
	}
}
