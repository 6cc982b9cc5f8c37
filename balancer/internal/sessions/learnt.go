package sessions

import (
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/halleycomet/halley/internal/web/sticky"
)

// maxID is the longest clientId that is learnt, in bytes: CometD's have 27, Faye's
// 31. With it the table is bounded in bytes as it is in entries.
const maxID = 64

// Learnt maps untagged clientIds to comets, as learnt from answers to handshakes. No client can change or
// evict an entry (see Claim). When the table is full, the least recently used entry is evicted. Expiries and evictions are counted.
//
// Except in Follow and Sessions, its mutex is held only for a map lookup: with two processors doing nothing else, a lookup takes no
// longer than with one (BenchmarkLearnt).
type Learnt struct {
	// Fixed after construction.
	bounds func() (sessions int, life time.Duration)

	hits, misses, learns, evictions, expiries, unreadable prometheus.Counter

	mu sync.Mutex
	// Guarded by mu.
	table    *simplelru.LRU[string, *learntComet] // nil before the first entry
	capacity int                                  // capacity of table
	follower chan Entry                           // gets new entries; usually nil
}

// learntComet is the comet of a session, by the tag of its name: the comet may come and
// go meanwhile.
type learntComet struct {
	tag   sticky.Tag
	until time.Time
}

// NewLearnt returns an empty table. bounds returns the capacity (0 disables the table) and the lifetime of an
// unused entry; both may change at any time. events is a counter labelled by event.
func NewLearnt(bounds func() (sessions int, life time.Duration), events *prometheus.CounterVec) *Learnt {
	of := func(event string) prometheus.Counter { return events.WithLabelValues(event) }
	return &Learnt{
		bounds: bounds, hits: of("hit"), misses: of("miss"), learns: of("learnt"),
		evictions: of("evicted"), expiries: of("expired"), unreadable: of("unreadable"),
	}
}

// Find returns the name tag of the session's comet.
func (t *Learnt) Find(clientID string) (tag sticky.Tag, ok bool) {
	_, life := t.bounds()
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.table == nil {
		t.misses.Inc()
		return "", false
	}
	o, ok := t.table.Get(clientID)
	switch {
	case !ok:
		t.misses.Inc()
		return "", false
	case now.After(o.until):
		t.table.Remove(clientID)
		t.expiries.Inc()
		return "", false
	}
	o.until = now.Add(life)
	t.hits.Inc()
	return o.tag, true
}

// Learn enters a session that a comet has begun, by the tag of the comet's name.
func (t *Learnt) Learn(clientID string, comet sticky.Tag) { t.insert(clientID, comet, true) }

// Claim enters a session on the client's word, for comets whose replies cannot be read. It does nothing if the session
// is known or the table is full.
func (t *Learnt) Claim(clientID string, comet sticky.Tag) { t.insert(clientID, comet, false) }

// Renew keeps a session from expiring, if it is known to be on this comet.
func (t *Learnt) Renew(clientID string, comet sticky.Tag) {
	_, life := t.bounds()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.table == nil {
		return
	}
	if o, ok := t.table.Get(clientID); ok && o.tag == comet {
		o.until = time.Now().Add(life)
	}
}

// Forget removes a session, if it is known to be on this comet.
func (t *Learnt) Forget(clientID string, comet sticky.Tag) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.table == nil {
		return
	}
	if o, ok := t.table.Peek(clientID); ok && o.tag == comet {
		t.table.Remove(clientID)
	}
}

func (t *Learnt) insert(clientID string, comet sticky.Tag, certain bool) {
	sessions, life := t.bounds()
	switch {
	case sessions == 0:
		return
	case len(clientID) > maxID:
		t.CountUnreadable()
		return
	}
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.table == nil {
		// The error is for a size that is not above zero.
		t.table, _ = simplelru.NewLRU[string, *learntComet](sessions, nil)
		t.capacity = sessions
	}
	if t.capacity != sessions {
		t.evictions.Add(float64(t.table.Resize(sessions)))
		t.capacity = sessions
	}
	for range 2 { // remove up to two expired entries per insert, so that they do not pile up
		_, oldest, ok := t.table.GetOldest()
		if !ok || !now.After(oldest.until) {
			break
		}
		t.table.RemoveOldest()
		t.expiries.Inc()
	}
	if !certain && (t.table.Contains(clientID) || t.table.Len() >= sessions) {
		return
	}
	if t.table.Add(clientID, &learntComet{comet, now.Add(life)}) {
		t.evictions.Inc()
	}
	t.learns.Inc()
	select {
	case t.follower <- Entry{clientID, comet}:
	default:
	}
}

// Entry is an entry on its way to another table.
type Entry struct {
	ClientID string     `json:"id"`
	Comet    sticky.Tag `json:"comet"`
}

// maxBehind is how many new entries wait for a follower. It misses further ones, so that it cannot delay a handshake.
const maxBehind = 1 << 16

// Sessions returns the sessions that have not expired, least recently used first.
func (t *Learnt) Sessions() []Entry {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sessionsLocked()
}

func (t *Learnt) sessionsLocked() []Entry {
	if t.table == nil {
		return nil
	}
	ids, now := t.table.Keys(), time.Now()
	known := make([]Entry, 0, len(ids))
	for i, e := range t.table.Values() {
		if !now.After(e.until) {
			known = append(known, Entry{ids[i], e.tag})
		}
	}
	return known
}

// Follow returns [Learnt.Sessions], and a channel with those that are entered until stop or Follow is called.
func (t *Learnt) Follow() (known []Entry, added <-chan Entry, stop func()) {
	follower := make(chan Entry, maxBehind)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.follower = follower
	return t.sessionsLocked(), follower, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.follower == follower {
			t.follower = nil
		}
	}
}

// CountUnreadable counts an answer, or a clientId in one, from which nothing can be learnt.
func (t *Learnt) CountUnreadable() { t.unreadable.Inc() }

// Len is how many sessions are known, those included that have expired unnoticed.
func (t *Learnt) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.table == nil {
		return 0
	}
	return t.table.Len()
}

// Gauge is the metric of how many sessions are known.
func (t *Learnt) Gauge() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: "halley", Subsystem: "balancer", Name: "learnt_sessions",
		Help: "Sessions of other Bayeux servers that are remembered for routing (learn-sessions).",
	}, func() float64 { return float64(t.Len()) })
}
