package upstream

import (
	"net"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/internal/net/netpoll"
)

// WatchDelay is how long a request waits for its answer before its client is watched:
// quick answers, which most are, cost nothing.
const WatchDelay = 5 * time.Millisecond

// HangupWatcher watches the client of one request while that waits. A poll whose client has
// gone must end at its comet at once, or the next message would be written into the
// void instead of being kept for the next poll.
//
// It belongs to the handler's goroutine, except for the fields that handleHangup uses. A nil HangupWatcher does
// nothing.
type HangupWatcher struct {
	// Fixed after construction.
	Poller *netpoll.Poller
	Conn   net.Conn
	Out    *Request

	// Owned by the handler's goroutine. Gone is created before any other goroutine can see it.
	Cancel func()        // nil until Begin
	Gone   chan struct{} // closed by handleHangup

	// Safe for any goroutine.
	waits atomic.Pointer[Conn] // the connection that waits for the answer
}

// Begin watches the client from now on.
func (hw *HangupWatcher) Begin() {
	if hw == nil || hw.Cancel != nil {
		return
	}
	hw.Gone = make(chan struct{})
	hw.Cancel = hw.Poller.Watch(hw.Conn, hw.handleHangup)
}

// canStartWatching tells whether the client could be watched, and is not.
func (hw *HangupWatcher) canStartWatching() bool { return hw != nil && hw.Cancel == nil }

// handleHangup is called once, when the client has gone.
func (hw *HangupWatcher) handleHangup() {
	close(hw.Gone)
	if w := hw.waits.Load(); w != nil {
		w.Pool.interruptOne(w, hw.Out, ClientGone)
	}
}

// setWaitingConn records the connection that is waiting. Call it before ClientGone.
func (hw *HangupWatcher) setWaitingConn(w *Conn) {
	if hw != nil {
		hw.waits.Store(w)
	}
}

// Done is closed when the client has gone; nil while nobody is watched.
func (hw *HangupWatcher) Done() <-chan struct{} {
	if hw == nil {
		return nil
	}
	return hw.Gone
}

// ClientGone tells whether the client has gone.
func (hw *HangupWatcher) ClientGone() bool {
	select {
	case <-hw.Done():
		return true
	default:
		return false
	}
}

// End stops watching, so that the connection can serve its next request.
func (hw *HangupWatcher) End() {
	if hw != nil && hw.Cancel != nil {
		hw.Cancel()
	}
}
