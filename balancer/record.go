package balancer

import (
	"bytes"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/valyala/fasthttp"
)

// record is one finished request: all that the metrics and the access log say of it.
// Every request makes exactly one, and Balancer.finish takes it; an upgrade makes one
// at its 101, and its tunnel another at its end.
type record struct {
	began time.Time
	ended time.Time // finish asks the clock when it is zero
	// waited is how long the comet took until its answer began; 0 when none did.
	waited time.Duration
	comet  *fleet.Comet // the last comet tried, or nil
	reason Reason       // the routing reason, or why the balancer answered or refused
	kind   recordKind
	by     answerer
	status int   // 0 when the client got no answer
	in     int64 // bytes of the request's body; of a tunnel, what the client sent
	out    int64 // bytes of the answer's body; of a tunnel, what the client was sent
	// sniffer inspects the answer to a handshake; nil for other requests.
	sniffer *sniffer
	// answer is the body of the answer to a poll, or its beginning, if keepsAnswer is set.
	answer      []byte
	keepsAnswer bool
	// lost: the comet told a poll that it does not know the session.
	lost bool
	// cut: the answer broke off within its body.
	cut bool
	// end is why the balancer ended a tunnel; tunnel.None when it did not.
	end tunnel.End
}

// recordKind classifies a request for the duration metrics.
type recordKind uint8

const (
	// recordPage: no Bayeux message.
	recordPage recordKind = iota
	// recordMessage: Bayeux messages that are answered at once.
	recordMessage
	// recordPoll: a /meta/connect is among them; it may be held.
	recordPoll
	// recordUpgrade: an upgrade to WebSocket, until its answer.
	recordUpgrade
	// recordTunnel: the tunnel that followed an upgrade, recorded when it ends.
	recordTunnel

	recordKinds = int(recordTunnel) + 1
)

// String is the metric label.
func (k recordKind) String() string {
	return [recordKinds]string{"page", "message", "poll", "upgrade", "tunnel"}[k]
}

// answerer is who answered a request.
type answerer uint8

const (
	// byComet: a comet.
	byComet answerer = iota
	// byBalancer: the balancer in a comet's place.
	byBalancer
	// byRefusal: the balancer, rejecting a request without forwarding it.
	byRefusal
	// byNobody: the client left before the answer.
	byNobody
)

// String is the field of the access log.
func (a answerer) String() string {
	return [...]string{"comet", "balancer", "refused", "nobody"}[a]
}

// finish counts a finished request and writes its line in the access log. It may be called from any
// goroutine. The describer may be nil if nothing is known about the request.
func (b *Balancer) finish(r *record, of describer) {
	if r.ended.IsZero() {
		r.ended = time.Now()
	}
	b.metrics.count(r)
	// An upgrade that became a tunnel has its line at the tunnel's end.
	tunneled := r.kind == recordUpgrade && r.by == byComet && r.status == fasthttp.StatusSwitchingProtocols
	if b.accessLog != nil && !tunneled {
		e := r.entry(of)
		b.accessLog.Append(&e)
	}
}

// finishRefused records a refused request. read is the number of body bytes read.
func (b *Balancer) finishRefused(ctx *fasthttp.RequestCtx, why Reason, status int, read int64) {
	r := record{began: ctx.Time(), by: byRefusal, reason: why, status: status, in: read}
	switch h := &ctx.Request.Header; {
	case headers.IsUpgrade(h):
		r.kind = recordUpgrade
	case underPath(h, b.inForce().Path):
		r.kind = recordMessage // as far as the path tells
	}
	if r.began.IsZero() { // it was never read as a request
		r.began = time.Now()
	}
	if !ctx.IsHead() {
		r.out = int64(len(ctx.Response.Body()))
	}
	b.finish(&r, refusedRequest{ctx})
}

// finishOwn ends the record of a request that the balancer has answered, or whose
// client is gone.
func (b *Balancer) finishOwn(rq *request, why Reason, by answerer) {
	r := &rq.rec
	r.by, r.reason, r.in = by, why, rq.received()
	if by != byNobody {
		r.status, r.out = rq.ctx.Response.StatusCode(), int64(len(rq.ctx.Response.Body()))
	}
	b.finish(r, rq)
}

// finishAnswered ends the record of a request that a comet has answered.
func (b *Balancer) finishAnswered(rq *request, d fleet.Decision) {
	r := &rq.rec
	r.by, r.comet, r.reason, r.in = byComet, d.Comet, d.Reason, rq.received()
	r.status = rq.ctx.Response.StatusCode()
	if r.lost {
		rq.slot().toldLost(rq.ClientID)
	} else if r.kind == recordPoll {
		b.pollAnswered(rq, r)
	}
	b.finish(r, rq)
}

// answered returns the function to call when a comet's answer has been relayed or has broken off. It
// calls end and finishes the record.
func (b *Balancer) answered(rq *request, d fleet.Decision, end func()) func() {
	return func() {
		end()
		b.finishAnswered(rq, d)
	}
}

// beginWait counts a request that waits for the answer of a comet until the returned
// func is called.
func (b *Balancer) beginWait(c *fleet.Comet, held bool) (waited func()) {
	b.metrics.held.Inc()
	if !held {
		return b.metrics.held.Dec
	}
	c.Load.Held.Add(1)
	return func() {
		b.metrics.held.Dec()
		c.Load.Held.Add(-1)
	}
}

// received is how much of the request's body came.
func (rq *request) received() int64 {
	if rq.body != nil {
		return rq.body.read
	}
	return int64(len(rq.out.Body))
}

// maxUnknown bounds the length of an answer that is looked at for a 402: such an
// answer is an error and an advice, with nothing delivered.
const maxUnknown = 1 << 10

// isUnknown tells whether a comet says that it does not know the session.
func isUnknown(answer []byte) bool {
	return len(answer) <= maxUnknown && bytes.Contains(answer, []byte(`"402::`))
}

// saw looks at the beginning of an answer to a poll: does it say that the comet does
// not know the session? That is cheap rather than certain: a message that contains the
// words counts as well.
func (r *record) saw(answer []byte) {
	r.lost = r.kind == recordPoll && isUnknown(answer)
}

// inspect passes the next part of an answer to those who read it.
func (r *record) inspect(part []byte) {
	r.sniffer.see(part)
	if r.keepsAnswer && len(r.answer) < wholeAnswer {
		r.answer = append(r.answer, part...)
	}
}
