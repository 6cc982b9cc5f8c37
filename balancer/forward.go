package balancer

import (
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/bayeux"
	"github.com/valyala/fasthttp"
	"go.uber.org/zap"
)

// request is one request of a client and what was found out about it. It belongs to
// the goroutine of its handler.
type request struct {
	fleet.RoutingKeys
	ctx         *fasthttp.RequestCtx // until its answer is written
	rec         record
	migration   *migration // moves its client to another comet; nil as a rule
	original    *original
	stranger    bool             // the draining comet does not know the session
	called      bool             // the balancer is stopping and asks the comet for queued messages
	kept        *upstream.Conn   // the connection on which the comet still holds the original poll, or nil
	conf        *inForce         // the configuration, fixed for the whole request
	messages    []bayeux.Message // nil when there are none to be answered one by one
	callback    string           // the JSONP callback; empty for JSON
	preflight   bool             // a CORS preflight of the Bayeux path
	idempotency idempotency
	from        headers.Request
	out         upstream.Request
	body        *clientBody   // nil unless the body is streamed
	prior       *priorAttempt // the result of sending it on the fast path, or nil
	hold        time.Duration // how long it may wait for a comet
	waits       waiting
	woken       woken // why the last wait ended; the handler returns on wokenGone and wokenParked
}

// outcome describes the end of a request that no comet answered.
type outcome struct {
	why   Reason
	reply replier
	// hangUp: the client is gone, or its upload broke off: broke tells how.
	hangUp bool
	broke  error
	// gone: the client hung up while waiting and cannot be answered.
	gone bool
	// parked: the request waits in its event loop and is not answered yet.
	parked bool
	// later: the request is refused for now and can safely be retried.
	later bool
	// lost: the client is told that its session is lost.
	lost bool
	// back is how long the client should wait before retrying, if known.
	back time.Duration
}

// pass relays the answer that has begun on w to the client, releases w, and calls end when it is done. If
// it fails before relaying anything, it closes w and does not call end.
type pass func(w *upstream.Conn, d fleet.Decision, end func()) *upstream.Failure

// maxMoves bounds how many comets one request is sent to.
const maxMoves = 4

// deliver sends a request to its comet and relays the answer with pass. It returns nil on success.
func (b *Balancer) deliver(rq *request, pass pass) *outcome {
	defer rq.out.Watcher.End()
	defer rq.letKeptGo()
	for {
		seen := b.fleet.Snapshot()
		o := b.ask(rq, pass)
		if o != nil && rq.woken == wokenDue && b.putOff(rq, o, seen) {
			continue
		}
		switch {
		case o == nil:
			return nil
		case rq.woken == wokenParked:
			return &outcome{parked: true}
		case rq.woken == wokenGone, rq.out.Watcher.Left():
			return &outcome{hangUp: true, gone: true}
		}
		return b.endUnsubscribedSession(rq, o)
	}
}

// ask sends a request to one comet after the other, until one answers it.
func (b *Balancer) ask(rq *request, pass pass) *outcome {
	var d fleet.Decision
	if rq.prior != nil {
		d = rq.prior.Decision
	} else {
		if o := b.comesTooSoon(rq); o != nil {
			return o
		}
		d = b.place(rq)
	}
	for move := 0; d.Comet != nil && move < maxMoves; move++ {
		a := attempt{b: b, rq: rq, pass: pass, Decision: d}
		v, fail := a.run()
		if fail == nil {
			return nil
		}
		b.log.Debug("request failed", zap.String("comet", d.Comet.Name), zap.Error(fail))
		switch v {
		case aside:
			d = a.instead
		case elsewhere:
			d = b.place(rq)
		default:
			return b.outcomeOf(rq, v, fail, d.Comet)
		}
		b.metrics.reroutes.WithLabelValues(fail.Stage.String()).Inc()
	}
	switch {
	case d.Owner != nil:
		return &outcome{why: d.Reason, reply: sessionLost, lost: true}
	case d.Comet != nil: // one comet after the other has failed
		return &outcome{why: ReasonNoComet, reply: refusal(bayeux.ErrorNoComet), later: true}
	case d.Reason == ReasonHandshakeRate, d.Reason == ReasonHandshakePrefix:
		return &outcome{why: d.Reason, reply: refusal(bayeux.ErrorTooMany)}
	}
	return &outcome{why: d.Reason, reply: refusal(bayeux.ErrorNoComet)}
}

// outcomeOf returns the outcome of a request that failed at c and will not be tried on another comet.
func (b *Balancer) outcomeOf(rq *request, v verdict, fail *upstream.Failure, c *fleet.Comet) *outcome {
	switch v {
	case hangUp:
		return &outcome{hangUp: true, gone: fail.Stage == upstream.ClientGone, broke: fail.Err}
	case later:
		return &outcome{why: laterReason(fail.Stage), reply: refusal(bayeux.ErrorNoComet), later: true}
	case denied:
		return &outcome{why: ReasonDenied, reply: refusal(bayeux.ErrorHandshakeDenied), later: true}
	case moved:
		return b.forceMove(rq, c)
	case moveOn:
		return &outcome{why: ReasonStopping, reply: goOn}
	default:
		return &outcome{why: unsureReason(fail.Stage), reply: refusal(bayeux.ErrorCometLost), later: rq.idempotency == idempotent}
	}
}

func unsureReason(s upstream.Stage) Reason {
	if s == upstream.Timeout {
		return ReasonTimeout
	}
	return ReasonCometLost
}
