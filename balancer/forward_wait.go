package balancer

import (
	"math"
	"math/rand/v2"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/limit"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/balancer/settings"
)

// Requests that cannot be served yet wait here instead of being told to retry later, because many clients
// ignore the advised interval and some read its milliseconds as seconds. Handshakes, upgrades, and the
// polls and subscribes of sessions that may be alive wait for a comet and for their turn. Other requests
// wait for a comet for at most Limits.Hold.
//
// A request that came from the fast path goes back there to wait, without a goroutine
// (fast_handoff.go), and is handled again when its wait ends. Others wait in their
// goroutine.

// maxWait bounds how long a request waits before it is refused: CometD's clients give a
// request up after 10 s, and its servers a session 10 s after its last poll.
const maxWait = 8 * time.Second

// maxUpgradeWait is maxWait for upgrades: CometD's Java client waits 5 s for a WebSocket, then gives
// up on WebSockets for good.
const maxUpgradeWait = 4 * time.Second

// waitState is the state of a request that may have to wait. It is preserved while the request is parked on
// the fast path.
type waitState struct {
	arrived      time.Time
	holdDeadline time.Time       // deadline for finding a comet; zero if it has not had to wait
	jitter       time.Duration   // random extra wait before it is refused; 0 until chosen
	refusal      *outcome        // the answer to give unless the fleet changes during the wait
	socket       *webSocket      // the WebSocket that is changing comets; nil for a client's own request
	reserved     *fleet.Decision // the comet at which it has reserved a turn or a place
	place        *limit.Place    // among the handshakes or upgrades in progress at that comet; see admission_place.go

	admitted        bool // it has passed the rate limit for new sessions
	isReturn        bool // see handshakeTurn
	awaitsAdmission bool // it is waiting for its turn under that limit, or for its place
	counted         bool // already counted for requests-per-ip
	tarpitted       bool // already delayed for polling a lost session again
	aged            bool // it has waited, or was sent before
	cancelled       bool // it is to wait no longer: the balancer stops, or needs the connection
}

// shouldWait reports whether a request should wait rather than be refused at once. Its client would only
// retry immediately or, in the case of a subscribe, never.
func (rq *request) shouldWait() bool {
	return rq.Kind == fleet.KindBayeux && (rq.out.Held || rq.idempotency == idempotent)
}

// refusalDeadline returns when to refuse a waiting request: after wait plus a random delay, so that clients
// that arrived together do not retry together. A subscribe waits as long as possible, because clients do not retry a refused
// one within a session, and would miss all its messages.
func (rq *request) refusalDeadline(wait time.Duration) time.Time {
	if rq.subscribes {
		wait = math.MaxInt64
	}
	return rq.wait.deadline(&rq.conf.Limits, wait, rq.longestWait())
}

// deadline returns the end of a wait with its random delay, or a random time shortly before most has passed.
func (w *waitState) deadline(l *settings.Limits, wait, most time.Duration) time.Time {
	if w.jitter == 0 {
		w.jitter = l.RetryMin + rand.N(l.RetryMax-l.RetryMin+1)
	}
	if wait > most-w.jitter {
		return w.arrived.Add(most - w.jitter%time.Second)
	}
	return w.arrived.Add(wait + w.jitter)
}

func (rq *request) longestWait() time.Duration {
	if rq.Upgrade && rq.wait.socket == nil {
		return maxUpgradeWait
	}
	return maxWait
}

// routeDeadline returns the deadline for waiting for a comet, given a decision d that found none.
func (rq *request) routeDeadline(d fleet.Decision) time.Time {
	if rq.shouldWait() && d.Owner == nil {
		return rq.refusalDeadline(rq.hold)
	}
	if rq.wait.holdDeadline.IsZero() {
		rq.wait.holdDeadline = time.Now().Add(rq.hold)
	}
	return rq.wait.holdDeadline
}

// waitResult is why a wait has ended.
type waitResult uint8

const (
	// waitElapsed: the time is over, or the balancer stops.
	waitElapsed waitResult = iota
	// waitFleetChanged: something has changed among the comets.
	waitFleetChanged
	// waitClientGone: the client has gone.
	waitClientGone
	// waitParked: it goes on waiting in its event loop, and its handler is to return.
	waitParked
)

// waitHandle is a connection's handle on a request that waits in its goroutine. It allows the request to be
// evicted in favour of a new connection.
type waitHandle struct {
	since   time.Time
	evicted chan struct{}
}

// sinceNanos returns when the wait began, in Unix nanoseconds, or 0 if w is nil.
func (w *waitHandle) sinceNanos() int64 {
	if w == nil {
		return 0
	}
	return w.since.UnixNano()
}

// evictWaitingRequest frees the connection's slot and wakes its waiting request, which is answered at once before the
// connection closes. It returns false if no request is waiting.
func (c *clientConn) evictWaitingRequest() bool {
	w := c.waiter.Swap(nil)
	if w == nil {
		return false
	}
	c.slot.forceFree()
	close(w.evicted)
	return true
}

// waitOrPark makes a request wait until the given time. If seen, the snapshot that could not serve it, is not
// nil, a change in the fleet also ends the wait. If the request has reserved a place, so does its turn for that.
//
// If the request came from the fast path, waitOrPark parks it and returns at once. The handler then unwinds without an
// answer, and runs again from its start when the wait is over. So every step before a wait must be safe to repeat, or
// must note in rq.wait that it is done. A caller may ignore the result, because the later steps check isParkedOrGone.
func (b *Balancer) waitOrPark(rq *request, until time.Time, seen *fleet.Snapshot) waitResult {
	left := time.Until(until)
	if left <= 0 || rq.wait.cancelled || b.isStopping() {
		return waitElapsed
	}
	rq.wait.aged = true
	if rq.tryPark(until, seen) {
		rq.interrupted = waitParked
		return waitParked
	}
	var changed <-chan struct{}
	if seen != nil {
		changed = b.fleet.Changed()
		if b.fleet.Snapshot() != seen {
			return waitFleetChanged
		}
	}
	return b.waitInGoroutine(rq, left, changed)
}

// isParkedOrGone reports whether the request was parked or its client has gone, so that the handler must return.
func (rq *request) isParkedOrGone() bool { return rq.interrupted != waitElapsed }

// waitInGoroutine makes a request wait in its goroutine.
func (b *Balancer) waitInGoroutine(rq *request, left time.Duration, changed <-chan struct{}) waitResult {
	var gone <-chan struct{}
	if rq.shouldWait() {
		watcher := rq.out.Watcher
		if watcher == nil { // an upgrade: watch only during the wait, since a tunnel will take the connection
			watcher = &upstream.HangupWatcher{Poller: b.hangupPoller, Conn: withoutLayers(rq.ctx.Conn()), Out: &rq.out}
			defer watcher.End()
		}
		watcher.Begin()
		gone = watcher.Done()
	}
	var evicted <-chan struct{}
	if c := clientConnOf(rq.ctx.Conn()); c != nil {
		w := &waitHandle{rq.wait.arrived, make(chan struct{})}
		c.waiter.Store(w)
		defer c.waiter.Store(nil)
		evicted = w.evicted
	}
	rq.out.Worker.Blocking()
	b.countWaiting(&rq.wait, 1)
	defer b.countWaiting(&rq.wait, -1)
	timer := time.NewTimer(left)
	defer timer.Stop()
	var placed chan struct{}
	if place := rq.wait.place; place != nil {
		placed = make(chan struct{})
		place.Notify(func() { close(placed) })
	}
	select {
	case <-placed:
	case <-changed:
		return waitFleetChanged
	case <-gone:
		rq.interrupted = waitClientGone
		return waitClientGone
	case <-evicted:
		rq.wait.cancelled = true
	case <-b.stopping:
	case <-timer.C:
	}
	return waitElapsed
}

func (b *Balancer) countWaiting(w *waitState, n int64) {
	b.metrics.waiting.Add(float64(n))
	if w.awaitsAdmission {
		b.admission.waiting.Add(n)
	}
}
