package balancer

import (
	"strconv"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/upstream"
)

// attempt is the delivery of a request to one comet, from taking a permit to the answer or the verdict on
// a failure. The request may be sent to that comet several times.
type attempt struct {
	// Fixed after construction.
	b    *Balancer
	rq   *request
	pass pass
	fleet.Decision

	room    permit
	resent  int            // times the comet accepted the request and then broke the connection
	failing time.Time      // when dials began to fail in the current way; zero if the last one succeeded
	shaking bool           // the dials time out in the TLS handshake
	instead fleet.Decision // leads to the comet that takes the handshake in place of this one
}

// run returns a nil failure if the comet's answer was relayed. Otherwise the verdict says what to do
// next.
func (a *attempt) run() (verdict, *upstream.Failure) {
	a.b.noteAsking(a.rq, a.Comet)
	if fail := a.enter(); fail != nil {
		return a.judge(fail, time.Time{}), fail
	}
	end := a.beginLoad()
	a.prepare(nil)
	for fresh := a.rq.out.Alone; ; fresh = true {
		began, w, fail := a.send(fresh)
		if fail == nil {
			if a.rq.rec.kind == recordPoll && a.Reason != ReasonDraining { // else the answer tells whose client it is
				a.b.notePoll(a.Comet)
			}
			a.b.fleet.Answered(a.Comet)
			if fail = a.pass(w, a.Decision, end); fail == nil {
				a.b.fleet.Observe(a.Comet, faultOfStatus(a.rq.ctx.Response.StatusCode(), a.rq.Kind, a.rq.out.Held), &a.rq.RoutingKeys)
				return again, nil
			}
		}
		a.b.fleet.Observe(a.Comet, faultOf(fail.Stage, a.rq.Kind, fail.Reused), &a.rq.RoutingKeys)
		a.rq.waits.late = true
		v := a.judge(fail, began)
		if v != again {
			end()
			if fail.Kept != nil {
				fail.Kept.Close()
			}
			return v, fail
		}
		a.b.metrics.reroutes.WithLabelValues(fail.Stage.String()).Inc()
		switch {
		case fail.Stage == upstream.Drained, fail.Stage == upstream.Kept:
			a.prepare(fail.Kept)
		case fail.Stage.OfDial():
			a.rq.out.Watcher.Begin()
			<-time.After(redialPause) // dialling an unreachable host can fail immediately
		default:
			a.resent++
		}
	}
}

// redialPause is the pause between failed dials to a comet.
const redialPause = 20 * time.Millisecond

// enter takes a permit for the comet, waiting if necessary. A request sent by an event loop already has
// one.
func (a *attempt) enter() (fail *upstream.Failure) {
	if a.rq.prior != nil {
		a.room = a.rq.prior.room
		return nil
	}
	a.room, fail = a.b.enter(a.rq, a.Decision)
	return fail
}

// beginLoad counts the request in its comet's load, and returns a function that ends this and releases the permit. A tunnel
// keeps the function until it closes, so the function must not reference the request.
func (a *attempt) beginLoad() (end func()) {
	load, room := a.Comet.Load, a.room
	upload := a.rq.Kind == fleet.KindPage && (a.rq.body != nil || len(a.rq.out.Body) > 0)
	load.Begin()
	if upload {
		load.Uploads.Add(1)
	}
	return func() {
		if upload {
			load.Uploads.Add(-1)
		}
		load.Done()
		room.leave()
	}
}

// prepare builds the request for this comet. This is the only place where a poll is rewritten so that it
// is not held, either because its client is being moved off a draining comet, or because the balancer is
// stopping while the comet still holds the original poll on the connection kept.
func (a *attempt) prepare(kept *upstream.Conn) {
	if kept != nil {
		a.rq.call(kept)
	} else {
		a.b.takeTurn(a.rq, a.Decision)
	}
	a.writeHead()
}

func (a *attempt) writeHead() {
	out := &a.rq.out
	out.Head = a.rq.from.AppendTo(out.Head[:0], a.Comet.Addr, a.rq.conf.Cookie.Name, a.RequestCookie)
}

// addAge tells the comet how old the cookies of a late handshake or upgrade are: their user may have logged out since.
func (a *attempt) addAge() {
	if rq := a.rq; rq.waits.late && rq.Kind == fleet.KindBayeux && (rq.Handshake || rq.Upgrade) {
		rq.from.Age = strconv.AppendInt(nil, time.Since(rq.waits.arrived).Milliseconds(), 10)
		a.writeHead()
	}
}

// send sends the request once and waits for the answer to begin. If an event loop has already sent it,
// send returns that result instead.
func (a *attempt) send(fresh bool) (began time.Time, w *upstream.Conn, fail *upstream.Failure) {
	rq, out := a.rq, &a.rq.out
	if before := rq.prior; before != nil {
		rq.prior, rq.rec.waited = nil, before.waited
		return before.began, before.wire, before.fail
	}
	began = time.Now()
	if out.Held && out.Watcher.Left() { // requests other than polls are sent anyway
		return began, nil, &upstream.Failure{Stage: upstream.ClientGone, Err: upstream.ErrWoken}
	}
	if out.Held && a.b.isStopping() && rq.onlyConnects() {
		return began, nil, &upstream.Failure{Stage: upstream.Released, Err: upstream.ErrWoken}
	}
	a.addAge()
	waited := a.b.beginWait(a.Comet, out.Held)
	w, fail = backendOf(a.Comet).up.RoundTrip(out, fresh, rq.conf.Limits.DialTimeout, a.pointless)
	waited()
	rq.rec.waited = time.Since(began)
	return began, w, fail
}

// pointless returns the reason to stop waiting for the answer, or nil to keep waiting.
func (a *attempt) pointless() *upstream.Failure {
	switch out := &a.rq.out; {
	case out.Watcher.Left():
		return &upstream.Failure{Stage: upstream.ClientGone, Err: upstream.ErrWoken}
	case !a.Comet.Current().Lives():
		return &upstream.Failure{Stage: upstream.Down, Err: upstream.ErrWoken}
	case out.Held && a.b.isStopping():
		return &upstream.Failure{Stage: upstream.Released, Err: upstream.ErrWoken}
	}
	return nil
}

// judge returns the verdict on a failed send that started at began.
func (a *attempt) judge(fail *upstream.Failure, began time.Time) verdict {
	f := failed{
		idempotency: a.rq.idempotency, spent: a.rq.out.Spent, called: a.rq.called, api: a.rq.API, resent: a.resent,
		redial: a.rq.conf.Limits.Redial, keepsSessions: func() bool { return a.keepsSessions(fail) }, another: a.another,
	}
	switch {
	case fail.Stage == upstream.Refused:
		a.b.fleet.Refused(a.Comet)
	case fail.Stage == upstream.TLSTimeout:
		f.redial = a.redialWindow(fail)
	}
	if !fail.Stage.OfDial() {
		a.failing = time.Time{}
	} else {
		if shaking := fail.Stage == upstream.TLSTimeout; a.failing.IsZero() || a.shaking != shaking {
			a.failing, a.shaking = began, shaking
		}
		f.dialing = began.Sub(a.failing) // measured to the start of the latest failed dial
	}
	f.stage = fail.Stage
	return f.verdict()
}

// redialWindow returns how long to keep redialling a comet that accepts connections but does not finish
// the TLS handshake in time. Without TLS, the request would have been sent and would wait until the
// health checks declared the comet down. It waits just as long here, unless it can go to another comet or
// the balancer is stopping.
func (a *attempt) redialWindow(fail *upstream.Failure) time.Duration {
	if !a.Comet.Current().Lives() {
		fail.Stage = upstream.QueueDown
	}
	if a.another() || a.b.isStopping() {
		return a.rq.conf.Limits.Redial
	}
	return a.rq.out.Wait
}

// keepsSessions is called when redialling has been given up. It reports whether the comet keeps its
// sessions anyway, because it was reached in the meantime or because too many comets are unreachable.
// Otherwise the fleet marks it down.
func (a *attempt) keepsSessions(fail *upstream.Failure) bool {
	return backendOf(a.Comet).up.ReachedSince(a.failing) || a.b.fleet.Unreachable(a.Comet, fail)
}

// another finds a comet that takes a handshake in place of this one: any will do, and the cookie
// names the one that answers.
func (a *attempt) another() (found bool) {
	a.instead, found = a.b.another(a.rq, a.Decision)
	return found
}

// another picks a different comet, if there is one, for a handshake that failed at d.Comet, or an upgrade that
// was placed there by load.
func (b *Balancer) another(rq *request, d fleet.Decision) (fleet.Decision, bool) {
	if !rq.Handshake && d.Reason != ReasonPlacedLoad || rq.idempotency != idempotent {
		return d, false
	}
	return b.fleet.Another(&rq.RoutingKeys, d)
}
