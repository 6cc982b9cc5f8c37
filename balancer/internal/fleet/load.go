package fleet

import "sync/atomic"

// Load is how busy a comet is, as far as this balancer knows.
type Load struct {
	gossiped     atomic.Int64 // sessions, as the comet says
	placed       atomic.Int64 // recently placed sessions, which gossiped may not include yet
	unsuccessful atomic.Int32 // the percentage of its recent handshakes that were denied or failed
	Busy         atomic.Int64 // requests in flight, held polls and tunnels of this balancer
	Held         atomic.Int64 // polls among them that wait for their answer
	Uploads      atomic.Int64 // requests among them that have a body, but no Bayeux messages
	Downloads    atomic.Int64 // application requests among them that have no body, other than WebSockets

	browsers browserCounts
}

// Known is how many sessions the comet says it has, or this balancer serves if those are more.
func (l *Load) Known() int64 { return max(l.gossiped.Load(), l.Busy.Load()) }

// Sessions estimates the number of sessions, those included that were placed a moment ago.
func (l *Load) Sessions() int64 { return l.Known() + l.placed.Load() }

// setGossipedSessions records the session count that the comet gossips. A changed count includes the sessions placed so
// far.
func (l *Load) setGossipedSessions(n int64) {
	if l.gossiped.Swap(n) != n {
		l.placed.Store(0)
	}
}

// decayPlacedSessions halves the count of recently placed sessions. By now they are included in gossiped or Busy, or have
// ended.
func (l *Load) decayPlacedSessions() {
	n := l.placed.Load()
	l.placed.CompareAndSwap(n, n/2)
}
