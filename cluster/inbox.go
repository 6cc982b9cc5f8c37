package cluster

import "sync"

// event is a gossip update about one incarnation. A later event replaces an unread earlier one, but
// keeps its goodbye flag.
type event struct {
	member  string // name in the gossip
	addr    string // empty when the event is a goodbye and nothing else
	meta    []byte
	gone    bool
	goodbye bool // the node said that it is about to go
}

// maxGoodbyes is how many unread events make the inbox refuse a bare goodbye.
const maxGoodbyes = 4096

// inbox hands events from memberlist's callbacks, which run under its lock, to the
// updater. It never blocks, and it is bounded by the number of incarnations that the
// gossip holds; goodbyes, which anyone can send, count up to maxGoodbyes.
type inbox struct {
	// Fixed after construction.
	wake chan struct{} // holds one token while there may be something to read

	mu      sync.Mutex
	pending map[string]event // guarded by mu
}

func newInbox() *inbox {
	return &inbox{wake: make(chan struct{}, 1), pending: make(map[string]event)}
}

func (in *inbox) put(ev event) {
	in.mu.Lock()
	before, ok := in.pending[ev.member]
	switch {
	case ok && ev.addr == "":
		before.goodbye = true
		in.pending[ev.member] = before
	case ev.addr == "" && len(in.pending) >= maxGoodbyes:
		// Dropped: the sender will be marked Failed instead of Left.
	default:
		ev.goodbye = ev.goodbye || before.goodbye
		in.pending[ev.member] = ev
	}
	in.mu.Unlock()
	notify(in.wake)
}

// takeAll returns what is pending and forgets it.
func (in *inbox) takeAll() map[string]event {
	in.mu.Lock()
	defer in.mu.Unlock()
	if len(in.pending) == 0 {
		return nil
	}
	taken := in.pending
	in.pending = make(map[string]event)
	return taken
}
