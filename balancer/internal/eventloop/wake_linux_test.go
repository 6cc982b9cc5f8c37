package eventloop

import (
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// postFromLoop posts a call from the loop's goroutine, and reports whether that has written to the waker.
func postFromLoop(l *Loop, call func()) (hasWoken bool) {
	var count [8]byte
	unix.Read(l.waker, count[:]) // resets the count
	l.Post(call)
	if _, err := unix.Read(l.waker, count[:]); err != nil {
		return false
	}
	l.wake() // The read has taken the wake-up away.
	return true
}

func TestBusyLoopRunsAPostedCallWithoutAWakeUp(t *testing.T) {
	t.Parallel()
	l, _ := startLoop(t)
	roundsWaited := make(chan uint32, 1)
	post := sync.OnceFunc(func() {
		postedIn := l.round
		if postFromLoop(l, func() { roundsWaited <- l.round - postedIn }) {
			t.Error("the loop was woken while it dispatched events")
		}
	})
	client, _ := adopted(t, l, handlerFunc(func(_ *Socket, e Events) {
		if e&Readable != 0 {
			post()
		}
	}))
	client.Write([]byte("x"))
	if n := receive(t, roundsWaited, "the call"); n != 0 {
		t.Errorf("the call ran %d rounds later, want in the same round", n)
	}
}

// The loop has taken its calls already, so it would go to sleep without this one.
func TestCallPostedByACallWakesTheLoop(t *testing.T) {
	t.Parallel()
	l, _ := startLoop(t)
	ran := make(chan struct{})
	do(t, l, func() {
		if !postFromLoop(l, func() { close(ran) }) {
			t.Error("the loop was not woken")
		}
	})
	receive(t, ran, "the call")
}

func TestIdleLoopIsWokenForAPostedCall(t *testing.T) {
	t.Parallel()
	l, _ := startLoop(t)
	for range 100 { // No socket and no alarm can wake this loop.
		do(t, l, func() {})
	}
}
