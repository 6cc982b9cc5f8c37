package cluster

import (
	"context"
	"sync"
)

// viewHub holds the current view and hands each new one to those who watch.
type viewHub struct {
	mu       sync.Mutex
	view     *View                      // guarded by mu
	watchers map[chan *View]func() bool // guarded by mu; the value stops the context.AfterFunc
	closed   bool                       // guarded by mu
}

func newViewHub(first *View) *viewHub {
	return &viewHub{view: first, watchers: make(map[chan *View]func() bool)}
}

func (h *viewHub) currentView() *View {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.view
}

// publishView never blocks: a watcher that has not fetched the last view gets this one
// in its place.
func (h *viewHub) publishView(v *View) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.view = v
	for ch := range h.watchers {
		replaceBuffered(ch, v)
	}
}

// replaceBuffered replaces the contents of ch, which has a buffer of one, with v. Only the holder of the hub's
// lock sends, so the send cannot block.
func replaceBuffered(ch chan *View, v *View) {
	select {
	case <-ch:
	default:
	}
	ch <- v
}

// addWatcher returns a channel with the current view in it. It is closed when ctx ends
// or the hub is closed.
func (h *viewHub) addWatcher(ctx context.Context) <-chan *View {
	ch := make(chan *View, 1)
	h.mu.Lock()
	defer h.mu.Unlock()
	ch <- h.view
	if h.closed {
		close(ch)
		return ch
	}
	h.watchers[ch] = context.AfterFunc(ctx, func() { h.removeWatcher(ch) })
	return ch
}

func (h *viewHub) removeWatcher(ch chan *View) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, ok := h.watchers[ch]; ok {
		delete(h.watchers, ch)
		close(ch)
	}
}

func (h *viewHub) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
	for ch, stop := range h.watchers {
		stop()
		delete(h.watchers, ch)
		close(ch)
	}
}
