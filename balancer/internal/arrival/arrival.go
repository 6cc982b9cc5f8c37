// Package arrival follows the clients that a drain or a rebalancing has moved, until they have a new session or are
// denied one.
//
// # Denials
//
// A denial counts only for a client that was moved, and only if it gets no session at another comet soon after. It may
// have shown an old token, or the handshake was that of a stranger at its address.
//
// The package has no goroutines. Its one lock, Tracker.mu, is a leaf.
package arrival

import (
	"cmp"
	"container/list"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/internal/web/sticky"
)

const (
	// headStart is how many more clients may be under way than have arrived, so that few are lost if all are denied.
	headStart = 8
	// ShowTime is how long a client has to show up. It may have closed its page, or gone to another balancer.
	ShowTime = time.Second
	// replyTime is how long clients wait for the reply to a handshake.
	replyTime = 10 * time.Second
	// A denial stands after denialTime, or after anonymousDenialTime for a client that is known by its address alone.
	denialTime, anonymousDenialTime = 2 * time.Second, 6 * time.Second
	// memoryTime is how long a moved client is recognized.
	memoryTime = 20 * time.Second
	// maxTrips limits the clients that are followed, to a few megabytes. Beyond it, moves go at their own rate.
	maxTrips = 1 << 15
	// maxSearch limits how many clients with one key a handshake is compared with.
	maxSearch = 256
)

// Client has hashes of what identifies a client, the best first and its address last. 0 stands for what it lacks.
type Client [3]uint32

// Event is what happens to a client's handshake.
type Event uint8

const (
	// Sent means that it, or the upgrade before it, has reached the balancer.
	Sent Event = iota
	// Accepted means that it has made a session.
	Accepted
	// Denied means that it was refused, without the advice to try again.
	Denied
)

// state is how far a moved client has got.
type state uint8

const (
	waiting        state = iota // for the reply to its handshake
	departed                    // it was told to move
	recentlyDenied              // it was denied a moment ago
	missing                     // it has not shown up, or got no reply, in time
	arrived
	denied

	numStates = int(denied) + 1
)

// trip is the progress of one moved client.
type trip struct {
	move        *Move
	from        sticky.Tag // the comet that it has left
	left, since time.Time
	state       state
	anonymous   bool
}

// Tracker has the clients of all moves. Its zero value is ready.
type Tracker struct {
	size atomic.Int64 // of trips; changed under mu

	mu sync.Mutex
	// Guarded by mu.
	trips map[uint32]*queues // by the best key of their clients
}

// queues has the trips of one key that have not ended, by state, oldest first.
type queues [arrived][]*trip

// enqueueTrip files a trip under its state. One that has ended is forgotten. The caller holds mu.
func (t *Tracker) enqueueTrip(q *queues, tr *trip) {
	if tr.state < arrived {
		q[tr.state] = append(q[tr.state], tr)
	} else {
		t.size.Add(-1)
	}
}

// Move is one drain or rebalancing.
type Move struct {
	tracker *Tracker

	// Guarded by tracker.mu.
	counts    [numStates]int
	passed    eventRate // clients that have arrived, here or presumably through another balancer
	claims    list.List // the times at which the open claims began, oldest first
	nextProbe time.Time
	closed    bool
}

// Progress counts the clients of a move, except those that never showed up.
type Progress struct{ UnderWay, Arrived, Denied int }

// MostlyDenied reports whether several clients were denied, and more than arrived or still may.
func (p Progress) MostlyDenied() bool { return p.Denied > max(1, p.Arrived+p.UnderWay) }

// NewMove begins a move. Its owner calls [Move.Advance] several times a second, and [Move.Close] at the end.
func (t *Tracker) NewMove() *Move { return &Move{tracker: t} }

// Room returns how many more clients may go, if the servers can begin so many sessions a second. A client should not wait
// much longer than that second. The estimate may be too high, as when it is from before the logins became slow, so
// the pace of the move's own clients is a limit too.
func (m *Move) Room(perSecond float64) int {
	m.tracker.mu.Lock()
	defer m.tracker.mu.Unlock()
	p := m.progressLocked()
	proven := min(float64(p.Arrived), math.Round(m.passed.perSecond(time.Now())))
	most := min(headStart+proven, math.Ceil(max(perSecond, 1)))
	return max(int(most)-p.UnderWay, 0)
}

// eventRate is a count that decays exponentially, so that it is about the number of events in the last second.
type eventRate struct {
	count float64
	at    time.Time
}

func (r *eventRate) perSecond(now time.Time) float64 {
	return r.count * math.Exp(-now.Sub(r.at).Seconds())
}

func (r *eventRate) add(now time.Time) {
	r.count = r.perSecond(now) + 1
	r.at = now
}

// SeemsDenied reports whether the move will be [Progress.MostlyDenied] unless that changes.
func (m *Move) SeemsDenied() bool {
	m.tracker.mu.Lock()
	defer m.tracker.mu.Unlock()
	return m.counts[recentlyDenied]+m.counts[denied] > max(1, m.counts[arrived])
}

// Progress returns the counts.
func (m *Move) Progress() Progress {
	m.tracker.mu.Lock()
	defer m.tracker.mu.Unlock()
	return m.progressLocked()
}

func (m *Move) progressLocked() Progress {
	return Progress{m.counts[waiting] + m.counts[departed] + m.counts[recentlyDenied], m.counts[arrived], m.counts[denied]}
}

// Depart records that a client is told to leave a comet.
func (m *Move) Depart(c Client, from sticky.Tag) {
	t, now := m.tracker, time.Now()
	best := slices.IndexFunc(c[:], func(key uint32) bool { return key != 0 })
	t.mu.Lock()
	defer t.mu.Unlock()
	if best < 0 || m.closed || t.size.Load() == maxTrips {
		return
	}
	if t.trips == nil {
		t.trips = map[uint32]*queues{}
	}
	if t.trips[c[best]] == nil {
		t.trips[c[best]] = new(queues)
	}
	t.enqueueTrip(t.trips[c[best]], &trip{move: m, from: from, left: now, since: now, state: departed, anonymous: best == len(c)-1})
	t.size.Add(1)
	m.counts[departed]++
	m.nextProbe = now.Add(stallTime)
}

// transitions say to which state an event leads, and from which. Of several clients with one key, it is taken to be about the
// first one in the first of those states.
var transitions = [...]struct {
	to   state
	from []state
}{
	Sent:     {waiting, []state{departed, missing}},
	Accepted: {arrived, []state{waiting, departed, recentlyDenied, missing}},
	Denied:   {recentlyDenied, []state{waiting, departed, missing}},
}

// Note records what has happened to the handshake of any client at a comet, and reports whether that is taken for a
// moved one. While nobody moves, it takes no lock.
func (t *Tracker) Note(c Client, at sticky.Tag, e Event) (moved bool) {
	if t.size.Load() == 0 {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	q := cmp.Or(t.trips[c[0]], t.trips[c[1]], t.trips[c[2]])
	if q == nil {
		return false
	}
	for _, s := range transitions[e].from {
		if i := slices.IndexFunc(q[s][:min(len(q[s]), maxSearch)], func(tr *trip) bool { return tr.from != at }); i >= 0 {
			tr := q[s][i]
			q[s][i] = q[s][0]
			q[s] = q[s][1:]
			tr.setState(transitions[e].to, time.Now())
			t.enqueueTrip(q, tr)
			return true
		}
	}
	return false
}

func (tr *trip) setState(s state, now time.Time) {
	m := tr.move
	hasGoneElsewhere := tr.state == departed && s == missing
	if s == arrived || hasGoneElsewhere {
		m.passed.add(now)
	}
	m.counts[tr.state]--
	m.counts[s]++
	tr.state, tr.since = s, now
}

// applyTimeouts applies the time limits, and reports whether the trip can be forgotten.
func (tr *trip) applyTimeouts(now time.Time) bool {
	age := now.Sub(tr.since)
	isDenialFinal := age >= anonymousDenialTime || (age >= denialTime && !tr.anonymous)
	switch {
	case tr.state == departed && age >= ShowTime, tr.state == waiting && age >= replyTime:
		tr.setState(missing, now)
	case tr.state == recentlyDenied && isDenialFinal:
		tr.setState(denied, now)
	}
	return tr.state == missing && now.Sub(tr.left) >= memoryTime
}

// Advance lets time pass for the clients of the move, and returns the counts.
func (m *Move) Advance() Progress {
	now := time.Now()
	m.tracker.mu.Lock()
	defer m.tracker.mu.Unlock()
	m.tracker.sweepTrips(func(tr *trip) bool { return tr.move == m && tr.applyTimeouts(now) })
	return m.progressLocked()
}

// Close forgets the clients of the move.
func (m *Move) Close() {
	m.tracker.mu.Lock()
	defer m.tracker.mu.Unlock()
	m.closed = true
	m.tracker.sweepTrips(func(tr *trip) bool { return tr.move == m })
}

// sweepTrips removes the trips that are over, and files the others under the state in which that function leaves them. The
// caller holds mu.
func (t *Tracker) sweepTrips(over func(*trip) bool) {
	for key, q := range t.trips {
		for s, all := range *q {
			q[s] = q[s][len(all):] // leaves those that have just come from other states
			for _, tr := range all {
				if over(tr) {
					t.size.Add(-1)
				} else {
					t.enqueueTrip(q, tr)
				}
			}
		}
		if !slices.ContainsFunc(q[:], func(all []*trip) bool { return len(all) > 0 }) {
			delete(t.trips, key)
		}
	}
}
