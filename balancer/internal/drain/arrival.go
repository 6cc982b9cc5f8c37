package drain

import (
	"cmp"
	"container/list"
	"hash/maphash"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// This file follows the clients that a drain or a rebalancing has moved, until they have a new session or are denied one.
//
// A denial counts only for a client that was moved, and only if it gets no session at another comet soon after. It may have shown
// an old token, or the handshake was that of a stranger at its address.

// Key stands for a clientId or a browser, in a size that does not depend on the client. 0 is none.
type Key uint64

var keySeed = maphash.MakeSeed()

func keyOf(s string) Key {
	if s == "" {
		return 0
	}
	return Key(maphash.String(keySeed, s))
}

// BrowserOf returns the key of the browser that has a value as its cookie.
func (m *Manager) BrowserOf(cookie string) Key { return keyOf(m.fleet.BrowserID(cookie)) }

// Identify returns what a moved client is recognized by when it handshakes again.
func (m *Manager) Identify(keys *fleet.RoutingKeys) Identity {
	return Identity{uint32(keyOf(keys.Affinity)), uint32(m.BrowserOf(keys.Cookie)), uint32(maphash.Comparable(keySeed, keys.IP))}
}

// NoteHandshake records what has happened to a client's handshake at a comet, and reports whether that client was moved.
func (m *Manager) NoteHandshake(c Identity, at *fleet.Comet, e HandshakeEvent) (wasMoved bool) {
	return m.arrivals.note(c, at.NameTag, e)
}

// BeginClaim records that a comet is told to take over a session that from has released. The caller calls end once, with the
// outcome. It is nil unless clients are being taken off that comet.
func (m *Manager) BeginClaim(from *fleet.Comet) (end func(hasMoved bool)) {
	if dr := m.drainOrRebalancingOf(from); dr != nil {
		return dr.arrivals.beginClaim()
	}
	return nil
}

const (
	// headStart is how many more clients may be under way than have arrived, so that few are lost if all are denied.
	headStart = 8
	// showTime is how long a client has to show up. It may have closed its page, or gone to another balancer.
	showTime = time.Second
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

// Identity has hashes of what identifies a client, the best first and its address last. 0 stands for what it lacks.
type Identity [3]uint32

// HandshakeEvent is what happens to a client's handshake.
type HandshakeEvent uint8

const (
	// HandshakeSent means that it, or the upgrade before it, has reached the balancer.
	HandshakeSent HandshakeEvent = iota
	// HandshakeAccepted means that it has made a session.
	HandshakeAccepted
	// HandshakeDenied means that it was refused, without the advice to try again.
	HandshakeDenied
)

// tripState is how far a moved client has got.
type tripState uint8

const (
	waiting        tripState = iota // for the reply to its handshake
	departed                        // it was told to move
	recentlyDenied                  // it was denied a moment ago
	missing                         // it has not shown up, or got no reply, in time
	arrived
	denied

	numTripStates = int(denied) + 1
)

// trip is the progress of one moved client.
type trip struct {
	move        *moveArrivals
	from        sticky.Tag // the comet that it has left
	left, since time.Time
	state       tripState
	anonymous   bool
}

// arrivalTracker has the clients of all moves. Its zero value is ready.
type arrivalTracker struct {
	size atomic.Int64 // of trips; changed under mu

	mu sync.Mutex
	// Guarded by mu.
	trips map[uint32]*tripQueues // by the best key of their clients
}

// tripQueues has the trips of one key that have not ended, by state, oldest first.
type tripQueues [arrived][]*trip

// enqueueTrip files a trip under its state. One that has ended is forgotten. The caller holds mu.
func (t *arrivalTracker) enqueueTrip(q *tripQueues, tr *trip) {
	if tr.state < arrived {
		q[tr.state] = append(q[tr.state], tr)
	} else {
		t.size.Add(-1)
	}
}

// moveArrivals follows the clients of one drain or rebalancing.
type moveArrivals struct {
	tracker *arrivalTracker

	// Guarded by tracker.mu.
	counts    [numTripStates]int
	passed    eventRate // clients that have arrived, here or presumably through another balancer
	claims    list.List // the times at which the open claims began, oldest first
	nextProbe time.Time
	closed    bool
}

// arrivalCounts counts the clients of a move, except those that never showed up.
type arrivalCounts struct{ underWay, arrived, denied int }

// mostlyDenied reports whether several clients were denied, and more than arrived or still may.
func (p arrivalCounts) mostlyDenied() bool { return p.denied > max(1, p.arrived+p.underWay) }

// newMove begins a move. Its owner calls [moveArrivals.advance] several times a second, and [moveArrivals.close] at the end.
func (t *arrivalTracker) newMove() *moveArrivals { return &moveArrivals{tracker: t} }

// room returns how many more clients may go, if the servers can begin so many sessions a second. A client should not wait
// much longer than that second. The estimate may be too high, as when it is from before the logins became slow, so
// the pace of the move's own clients is a limit too.
func (m *moveArrivals) room(perSecond float64) int {
	m.tracker.mu.Lock()
	defer m.tracker.mu.Unlock()
	p := m.progressLocked()
	proven := min(float64(p.arrived), math.Round(m.passed.perSecond(time.Now())))
	most := min(headStart+proven, math.Ceil(max(perSecond, 1)))
	return max(int(most)-p.underWay, 0)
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

// seemsDenied reports whether the move will be [arrivalCounts.mostlyDenied] unless that changes.
func (m *moveArrivals) seemsDenied() bool {
	m.tracker.mu.Lock()
	defer m.tracker.mu.Unlock()
	return m.counts[recentlyDenied]+m.counts[denied] > max(1, m.counts[arrived])
}

// progress returns the counts.
func (m *moveArrivals) progress() arrivalCounts {
	m.tracker.mu.Lock()
	defer m.tracker.mu.Unlock()
	return m.progressLocked()
}

func (m *moveArrivals) progressLocked() arrivalCounts {
	return arrivalCounts{m.counts[waiting] + m.counts[departed] + m.counts[recentlyDenied], m.counts[arrived], m.counts[denied]}
}

// depart records that a client is told to leave a comet.
func (m *moveArrivals) depart(c Identity, from sticky.Tag) {
	t, now := m.tracker, time.Now()
	best := slices.IndexFunc(c[:], func(key uint32) bool { return key != 0 })
	t.mu.Lock()
	defer t.mu.Unlock()
	if best < 0 || m.closed || t.size.Load() == maxTrips {
		return
	}
	if t.trips == nil {
		t.trips = map[uint32]*tripQueues{}
	}
	if t.trips[c[best]] == nil {
		t.trips[c[best]] = new(tripQueues)
	}
	t.enqueueTrip(t.trips[c[best]], &trip{move: m, from: from, left: now, since: now, state: departed, anonymous: best == len(c)-1})
	t.size.Add(1)
	m.counts[departed]++
	m.nextProbe = now.Add(stallTime)
}

// tripTransitions say to which state an event leads, and from which. Of several clients with one key, it is taken to be about the
// first one in the first of those states.
var tripTransitions = [...]struct {
	to   tripState
	from []tripState
}{
	HandshakeSent:     {waiting, []tripState{departed, missing}},
	HandshakeAccepted: {arrived, []tripState{waiting, departed, recentlyDenied, missing}},
	HandshakeDenied:   {recentlyDenied, []tripState{waiting, departed, missing}},
}

// note records what has happened to the handshake of any client at a comet, and reports whether that is taken for a
// moved one. While nobody moves, it takes no lock.
func (t *arrivalTracker) note(c Identity, at sticky.Tag, e HandshakeEvent) (moved bool) {
	if t.size.Load() == 0 {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	q := cmp.Or(t.trips[c[0]], t.trips[c[1]], t.trips[c[2]])
	if q == nil {
		return false
	}
	for _, s := range tripTransitions[e].from {
		if i := slices.IndexFunc(q[s][:min(len(q[s]), maxSearch)], func(tr *trip) bool { return tr.from != at }); i >= 0 {
			tr := q[s][i]
			q[s][i] = q[s][0]
			q[s] = q[s][1:]
			tr.setState(tripTransitions[e].to, time.Now())
			t.enqueueTrip(q, tr)
			return true
		}
	}
	return false
}

func (tr *trip) setState(s tripState, now time.Time) {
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
	case tr.state == departed && age >= showTime, tr.state == waiting && age >= replyTime:
		tr.setState(missing, now)
	case tr.state == recentlyDenied && isDenialFinal:
		tr.setState(denied, now)
	}
	return tr.state == missing && now.Sub(tr.left) >= memoryTime
}

// advance lets time pass for the clients of the move, and returns the counts.
func (m *moveArrivals) advance() arrivalCounts {
	now := time.Now()
	m.tracker.mu.Lock()
	defer m.tracker.mu.Unlock()
	m.tracker.sweepTrips(func(tr *trip) bool { return tr.move == m && tr.applyTimeouts(now) })
	return m.progressLocked()
}

// close forgets the clients of the move.
func (m *moveArrivals) close() {
	m.tracker.mu.Lock()
	defer m.tracker.mu.Unlock()
	m.closed = true
	m.tracker.sweepTrips(func(tr *trip) bool { return tr.move == m })
}

// sweepTrips removes the trips that are over, and files the others under the state in which that function leaves them. The
// caller holds mu.
func (t *arrivalTracker) sweepTrips(over func(*trip) bool) {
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

// If the claims of sessions stand still, either they hang for reasons of their own, or the servers are overloaded. One more
// client then goes as a probe. If its session continues promptly, it passes its place on, and otherwise it has added little
// load. Slow handshakes cause no probe, because that would cost a client its session.

const (
	// promptTime is the time within which a session moves if nothing holds it up.
	promptTime = time.Second
	// stallTime is how long a move may stand still before a probe is due.
	stallTime = 2 * time.Second
)

// beginClaim records that a comet is told to take over a session of the move. The caller calls end once, with the outcome.
func (m *moveArrivals) beginClaim() (end func(hasMoved bool)) {
	began := time.Now()
	m.tracker.mu.Lock()
	defer m.tracker.mu.Unlock()
	claim := m.claims.PushBack(began)
	return func(hasMoved bool) {
		now := time.Now()
		m.tracker.mu.Lock()
		defer m.tracker.mu.Unlock()
		m.claims.Remove(claim)
		switch {
		case !hasMoved:
		case now.Sub(began) <= promptTime:
			m.nextProbe = now
		default:
			m.nextProbe = now.Add(stallTime)
		}
	}
}

// isProbeDue reports whether one client may go even if there is no room.
func (m *moveArrivals) isProbeDue() bool {
	now := time.Now()
	m.tracker.mu.Lock()
	defer m.tracker.mu.Unlock()
	oldest := m.claims.Front()
	isStalled := oldest != nil && now.Sub(oldest.Value.(time.Time)) >= stallTime
	return isStalled && !now.Before(m.nextProbe)
}
