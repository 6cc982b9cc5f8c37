package delivery

import (
	"encoding/json"
	"sync"
)

// Reader records the sessions of one client, and the messages that it gets. Set its fields before its first use.
type Reader struct {
	Name string
	// Polls says that the client uses long-polling, where the first messages of a later session may cross.
	Polls bool
	// Source, if set, is called before the reader is looked at. It reports what has happened since its last call.
	Source func()
	// Story, if set, tells what the client went through, for the message of a failure.
	Story func() string

	fetching sync.Mutex // held during Source

	mu sync.Mutex
	// Guarded by mu.
	sessions    int
	inSession   int // messages since the last handshake
	isUnordered bool
	receipts    []receipt
	highest     map[string]int // by publisher
}

// receipt is a message as a client has got it.
type receipt struct {
	Message
	session int
	// isEarly marks the first messages of a poller's later session, and isUnordered those after AllowAnyOrder.
	isEarly, isUnordered bool
}

// crossing is how many messages of a later session may come in any order over long-polling. The reply to the subscribe may
// bring some, as with CometD, while the reply to a connect brings the next on another connection.
const crossing = 20

// BeginSession records a successful handshake.
func (r *Reader) BeginSession() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sessions++
	r.inSession = 0
}

// AllowAnyOrder says that messages can take different ways from now on. For example, a client that has given up a
// connection by itself still reads what is on it, and a publisher's requests may reach different comets.
func (r *Reader) AllowAnyOrder() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isUnordered = true
}

func (r *Reader) allowsAnyOrder() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.isUnordered
}

// Hear records the data of a message, and reports whether it is a [Message]. Other data is ignored.
func (r *Reader) Hear(data []byte) bool {
	var m Message
	if json.Unmarshal(data, &m) != nil || m.By == "" {
		return false
	}
	m.Pad = ""
	r.mu.Lock()
	defer r.mu.Unlock()
	isEarly := r.Polls && r.sessions > 1 && r.inSession < crossing
	r.receipts = append(r.receipts, receipt{Message: m, session: r.sessions, isEarly: isEarly, isUnordered: r.isUnordered})
	r.inSession++
	if r.highest == nil {
		r.highest = map[string]int{}
	}
	r.highest[m.By] = max(r.highest[m.By], m.N)
	return true
}

// Highest returns the highest number that the client has got from a publisher, or 0.
func (r *Reader) Highest(by string) int {
	r.fetch()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.highest[by]
}

// Sessions returns how many sessions the client has begun.
func (r *Reader) Sessions() int {
	sessions, _ := r.snapshot()
	return sessions
}

// Count returns how many messages the client has got.
func (r *Reader) Count() int {
	_, receipts := r.snapshot()
	return len(receipts)
}

func (r *Reader) snapshot() (sessions int, receipts []receipt) {
	r.fetch()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.sessions, r.receipts
}

func (r *Reader) fetch() {
	if r.Source != nil {
		r.fetching.Lock()
		defer r.fetching.Unlock()
		r.Source()
	}
}
