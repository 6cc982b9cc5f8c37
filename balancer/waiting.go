package balancer

import (
	"math/rand/v2"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/bayeux"
)

// Requests that cannot be served yet wait here instead of being told to retry later, because many clients
// ignore the advised interval and some read its milliseconds as seconds. Handshakes, upgrades, and the
// polls and subscribes of sessions that may be alive wait for a comet and for their turn. Other requests
// wait for a comet for at most Limits.Hold.
//
// A request that came from the fast path goes back there to wait, without a goroutine
// (fastparked.go), and is handled anew when there is a reason to. Others wait in their
// goroutine.

// longestWait bounds how long a request waits before it is refused: CometD's clients give a
// request up after 10 s, and its servers a session 10 s after its last poll.
const longestWait = 8 * time.Second

// longestUpgrade is longestWait for upgrades: CometD's Java client waits 5 s for a WebSocket, then gives
// up on WebSockets for good.
const longestUpgrade = 4 * time.Second

// waiting is the state of a request that may have to wait. It is preserved while the request is parked on
// the fast path.
type waiting struct {
	arrived time.Time
	held    time.Time       // deadline for finding a comet; zero if it has not had to wait
	longer  time.Duration   // random extra wait before it is refused; 0 until chosen
	refusal *outcome        // the answer when nothing has changed meanwhile
	socket  *webSocket      // the WebSocket that is changing comets; nil for a client's own request
	booked  *fleet.Decision // the comet at which that WebSocket has reserved a turn

	admitted bool // it has passed the rate limit for new sessions
	inTurn   bool // it is waiting for its turn under that limit
	counted  bool // already counted for requests-per-ip
	delayed  bool // already delayed for polling a lost session again
	late     bool // it has waited, or was sent before
	over     bool // it is to wait no longer: the balancer stops, or needs the connection
}

// shouldWait reports whether a request should wait rather than be refused at once. Its client would only
// retry immediately or, in the case of a subscribe, never.
func (rq *request) shouldWait() bool {
	return rq.Kind == fleet.KindBayeux && (rq.out.Held || rq.idempotency == idempotent)
}

// refusedAt returns when to refuse a waiting request: after wait plus a random delay, so that clients
// that arrived together do not retry together.
func (rq *request) refusedAt(wait time.Duration) time.Time {
	l := &rq.conf.Limits
	if rq.waits.longer == 0 {
		rq.waits.longer = l.RetryMin + rand.N(l.RetryMax-l.RetryMin+1)
	}
	most := longestWait
	if rq.Upgrade && rq.waits.socket == nil {
		most = longestUpgrade
	}
	wait += rq.waits.longer
	if wait > most || rq.subscribes() {
		wait = most - rq.waits.longer%time.Second
	}
	return rq.waits.arrived.Add(wait)
}

// subscribes reports whether the request contains a subscribe. Such a request waits as long as possible,
// because clients do not retry a refused subscribe within a session and would miss all its messages.
func (rq *request) subscribes() bool { return has(rq.messages, bayeux.MetaSubscribe) }

// heldUntil returns the deadline for waiting for a comet, given a decision d that found none.
func (rq *request) heldUntil(d fleet.Decision) time.Time {
	if rq.shouldWait() && d.Owner == nil {
		return rq.refusedAt(rq.hold)
	}
	if rq.waits.held.IsZero() {
		rq.waits.held = time.Now().Add(rq.hold)
	}
	return rq.waits.held
}

// woken is why a request waits no longer.
type woken uint8

const (
	// wokenDue: the time is over, or the balancer stops.
	wokenDue woken = iota
	// wokenNews: something has changed among the comets.
	wokenNews
	// wokenGone: the client has gone.
	wokenGone
	// wokenParked: it goes on waiting in its event loop, and its handler is to return.
	wokenParked
)

// awaited is a connection's handle on a request that waits in its goroutine. It allows the request to be
// evicted in favour of a new connection.
type awaited struct {
	since time.Time
	ended chan struct{}
}

// began returns when the wait began, in Unix nanoseconds, or 0 if w is nil.
func (w *awaited) began() int64 {
	if w == nil {
		return 0
	}
	return w.since.UnixNano()
}

// dismiss frees the connection's slot and wakes its waiting request, which is answered at once before the
// connection closes. It returns false if no request is waiting.
func (c *clientConn) dismiss() bool {
	w := c.awaits.Swap(nil)
	if w == nil {
		return false
	}
	c.slot.yield()
	close(w.ended)
	return true
}

// await makes a request wait until the given time. If seen, the snapshot that could not serve it, is not
// nil, a change in the fleet also ends the wait.
func (b *Balancer) await(rq *request, until time.Time, seen *fleet.Snapshot) woken {
	left := time.Until(until)
	if left <= 0 || rq.waits.over || b.isStopping() {
		return wokenDue
	}
	rq.waits.late = true
	if rq.park(until, seen) {
		rq.woken = wokenParked
		return wokenParked
	}
	var news <-chan struct{}
	if seen != nil {
		if news = b.fleet.Changed(); b.fleet.Snapshot() != seen {
			return wokenNews
		}
	}
	return b.rest(rq, left, news)
}

// rest makes a request wait in its goroutine.
func (b *Balancer) rest(rq *request, left time.Duration, news <-chan struct{}) woken {
	var gone <-chan struct{}
	if rq.shouldWait() {
		v := rq.out.Watcher
		if v == nil { // an upgrade: watch only during the wait, since a tunnel will take the connection
			v = &upstream.Watcher{Watcher: b.watch, Conn: rq.ctx.Conn(), Out: &rq.out}
			defer v.End()
		}
		v.Begin()
		gone = v.Departed()
	}
	var dismissed <-chan struct{}
	if c := clientOf(rq.ctx.Conn()); c != nil {
		w := &awaited{rq.waits.arrived, make(chan struct{})}
		c.awaits.Store(w)
		defer c.awaits.Store(nil)
		dismissed = w.ended
	}
	rq.out.Worker.Blocking()
	b.countWaiting(&rq.waits, 1)
	defer b.countWaiting(&rq.waits, -1)
	timer := time.NewTimer(left)
	defer timer.Stop()
	select {
	case <-news:
		return wokenNews
	case <-gone:
		rq.woken = wokenGone
		return wokenGone
	case <-dismissed:
		rq.waits.over = true
	case <-b.stopping:
	case <-timer.C:
	}
	return wokenDue
}

func (b *Balancer) countWaiting(w *waiting, n int64) {
	b.metrics.waiting.Add(float64(n))
	if w.inTurn {
		b.admission.waiting.Add(n)
	}
}

// putOff delays a temporary refusal until the client may retry. It returns true if the fleet has changed
// since seen, so that the request should be tried again.
func (b *Balancer) putOff(rq *request, o *outcome, seen *fleet.Snapshot) (again bool) {
	if !o.later || !rq.shouldWait() {
		return false
	}
	rq.waits.refusal = o
	again = b.await(rq, rq.refusedAt(0), seen) == wokenNews
	rq.waits.refusal = nil
	return again
}

// slot returns the slot of the client's connection, or nil.
func (rq *request) slot() *connSlot {
	if c := clientOf(rq.ctx.Conn()); c != nil {
		return c.slot
	}
	return nil
}

// comesTooSoon delays a request whose address is over its rate limit, or whose client keeps polling a
// session that it was told is lost. It returns a refusal if the wait would be too long.
func (b *Balancer) comesTooSoon(rq *request) *outcome {
	if o := rq.waits.refusal; o != nil { // it has already waited in its event loop
		rq.waits.refusal = nil
		return &outcome{why: o.why, reply: o.reply, back: o.back}
	}
	if rq.out.Held && b.ended.take(rq.ClientID) {
		return &outcome{why: ReasonEnded, reply: sessionLost, lost: true}
	}
	if rq.out.Held && !rq.waits.delayed {
		rq.waits.delayed = true
		b.await(rq, time.Now().Add(rq.slot().delay(rq.ClientID)), nil)
	}
	if rq.waits.counted || rq.woken != wokenDue {
		return nil
	}
	var patience time.Duration
	if rq.shouldWait() {
		patience = time.Until(rq.refusedAt(0))
	}
	after, ok := b.admission.request(&rq.conf.Config, rq.IP, patience)
	if !ok {
		return &outcome{why: ReasonRequestsPerIP, reply: refusal(bayeux.ErrorTooMany), back: after, later: true}
	}
	rq.waits.counted = true
	b.await(rq, time.Now().Add(after), nil)
	return nil
}

// place routes a request, waiting as long as allowed if there is no comet. When all comets restart
// together, or the balancer has just started, clients thus see a short delay instead of an error.
//
// A poll whose comet is down also waits while no comet is healthy, because none could take the handshake
// that follows. The client's other messages are already lost, and are answered at once.
func (b *Balancer) place(rq *request) fleet.Decision {
	if s := rq.waits.socket; s != nil && s.moving.returns && s.moving.origin.Comet.Lives() {
		return *s.moving.origin
	}
	for rq.woken == wokenDue {
		seen := b.fleet.Snapshot()
		booked := rq.waits.booked
		if rq.waits.booked = nil; booked != nil && booked.Comet.Open() && !seen.HasBetter(booked.Comet) {
			return *booked
		}
		why, admitted := b.admit(rq)
		if !admitted {
			return fleet.Decision{Reason: why}
		}
		d := b.steer(rq, b.fleet.Route(&rq.RoutingKeys))
		if old, ok := b.formerly(rq, d); ok {
			return old
		}
		if d.Comet != nil && rq.waits.socket != nil && rq.Anew && (booked == nil || booked.Comet != d.Comet) {
			switch again, admitted := b.admitAt(rq, d, seen); {
			case again:
				continue
			case !admitted:
				return fleet.Decision{Reason: ReasonHandshakeRate}
			}
		}
		if d.Comet != nil || d.Owner != nil && (!rq.out.Held || seen.Takers() > 0) ||
			b.await(rq, rq.heldUntil(d), seen) == wokenDue {
			return d
		}
	}
	return fleet.Decision{}
}
