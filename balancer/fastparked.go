package balancer

import (
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/valyala/fasthttp"
)

// parked holds the bytes and state of a request whose connection waits on the fast path (see
// waiting.go).
type parked struct {
	waiting
	request []byte
	until   time.Time
	seen    *fleet.Snapshot // resume early if the fleet changes from this snapshot; nil: wait the full time
	news    bool            // the fleet has changed
}

// park arranges for the request to wait in its event loop. It returns false if the request did not come
// from a loop or cannot be read again.
func (rq *request) park(until time.Time, seen *fleet.Snapshot) bool {
	c := clientOf(rq.ctx.Conn())
	if c == nil || c.handoff == nil || c.handoff.whole == nil || c.handoff.late {
		return false
	}
	rq.asItCame() // give back the turn in a drain, and undo any changes made for it
	c.handoff.parked = &parked{waiting: rq.waits, request: c.handoff.whole, until: until, seen: seen}
	return true
}

// leaveParked ends the handler for a parked request. No answer is sent, and the connection returns to
// its event loop.
func leaveParked(ctx *fasthttp.RequestCtx) {
	ctx.Response.Reset()
	ctx.SetConnectionClose()
	clientOf(ctx.Conn()).letGo.Store(true)
}

// waitedBefore returns the waiting state saved when the request was parked, or a new state if it was
// not parked.
func waitedBefore(ctx *fasthttp.RequestCtx) waiting {
	c := clientOf(ctx.Conn())
	if c == nil || c.handoff == nil || c.handoff.waited == nil {
		return waiting{arrived: ctx.Time()}
	}
	p := c.handoff.waited
	c.handoff.waited = nil
	if p.inTurn = false; p.news {
		p.refusal = nil
	}
	return p.waiting
}

// handoff returns the handoff that takes the request back to the handler. A nil p gives an empty
// handoff, for a connection without a request.
func (p *parked) handoff() *handoff {
	if p == nil {
		return &handoff{}
	}
	return &handoff{front: p.request, waited: p}
}

// park has the connection wait with its request.
func (c *fastConn) park(p *parked) {
	l := c.loop
	c.state, c.parked, c.request, c.began = clientParked, p, p.request, p.arrived
	l.b.countWaiting(&p.waiting, 1)
	l.path.parked.Add(1)
	switch {
	case l.stopping:
		c.resume()
	case p.seen != nil && l.b.fleet.Snapshot() != p.seen:
		p.news = true
		c.resume()
	default:
		c.goOnParked()
	}
}

// parkedSteps are the intervals at which a parked request's deadline is checked. There are only a few,
// because a loop keeps one timeout list for each duration.
var parkedSteps = [...]time.Duration{time.Second, 100 * time.Millisecond, 10 * time.Millisecond}

// goOnParked resumes the request if its deadline has passed, and otherwise schedules the next check.
func (c *fastConn) goOnParked() {
	left := time.Until(c.parked.until)
	if left <= 0 {
		c.resume()
		return
	}
	step := parkedSteps[len(parkedSteps)-1]
	for _, s := range parkedSteps {
		if s <= left {
			step = s
			break
		}
	}
	c.loop.events.Timeouts(step).Set(&c.sock)
}

// resume gives the request back to the handler.
func (c *fastConn) resume() {
	p := c.parked
	c.unpark()
	c.leave(exitWaited, p.handoff())
}

// unpark clears the parked request, if any, and updates the counts.
func (c *fastConn) unpark() {
	if p := c.parked; p != nil {
		c.parked = nil
		c.loop.b.countWaiting(&p.waiting, -1)
		c.loop.path.parked.Add(-1)
	}
}

// wake resumes the parked requests that wait for a change in the fleet, or every parked request if all
// is set.
func (l *fastLoop) wake(all bool) {
	for c := l.first; c != nil; {
		next := c.next
		if c.state == clientParked && (all || c.parked.seen != nil) {
			c.parked.news, c.parked.over = !all, all
			c.resume()
		}
		c = next
	}
}

// dismiss has a parked request answered at once and its connection closed. The slot is freed
// immediately, because another connection needs it.
func (c *fastConn) dismiss() {
	c.parked.over = true
	c.slot.yield()
	c.resume()
}
