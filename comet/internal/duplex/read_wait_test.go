package duplex

import (
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// pauseWatcher remembers what it was told at the last pause of the input.
type pauseWatcher struct {
	*fakeOwner
	wasAll atomic.Bool
}

func (w *pauseWatcher) OnInputPause(wasAll bool) { w.wasAll.Store(wasAll) }

func TestReadThatHadToWaitLeavesNoOlderInput(t *testing.T) {
	run(t, func(t *testing.T, o *fakeOwner, client net.Conn) {
		w := &pauseWatcher{fakeOwner: o}
		o.owner = w
		o.StartReading(nil)
		for _, c := range []struct {
			wait time.Duration
			size int
			want bool
		}{{emptyWait, waitChunk, true}, {0, waitChunk, false}, {0, 1, true}} {
			time.Sleep(c.wait)
			client.Write(make([]byte, c.size))
			synctest.Wait()
			if got := w.wasAll.Load(); got != c.want {
				t.Errorf("%d bytes after %v were all: %t, want %t", c.size, c.wait, got, c.want)
			}
		}
	})
}
