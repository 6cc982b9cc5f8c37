package balancer

import (
	"bytes"
	"errors"
	"strings"

	"github.com/halleycomet/halley/balancer/internal/accesslog"
	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/bayeux"
	"github.com/valyala/fasthttp"
)

// received is called with all bytes of the request read so far.
func (c *fastConn) received(data []byte) {
	l := c.loop
	rq := &l.rq
	body, exit := l.parse(rq, c.peer, c.over, data)
	switch exit {
	case exitNone:
	case exitUnfinished:
		if c.state == clientRests {
			c.state = clientReads
			l.events.Timeouts(rq.conf.Limits.ReadTimeout).Set(&c.sock)
		}
		c.request = append(make([]byte, 0, len(data)), data...)
		return
	default:
		c.leave(exit, &handoff{front: clone(data)})
		return
	}
	if rq.out.Held && (c.slot.delay(rq.ClientID) > 0 || l.b.ended.has(rq.ClientID) || l.b.shortLived.slows(rq.ClientID)) {
		c.leave(exitTarpit, &handoff{front: clone(data)})
		return
	}
	d, exit := l.route(rq)
	if exit != exitNone {
		c.leave(exit, &handoff{front: clone(data)})
		return
	}
	room, ok := backendOf(d.Comet.Current()).limits.enter(rq.useOf())
	if !ok {
		c.leave(exitLimit, &handoff{front: clone(data)})
		return
	}
	// Check this last, because the handler counts any request that leaves the fast path unsent.
	if !l.b.admission.mayRequest(&rq.conf.Config, rq.IP) {
		room.leave()
		c.leave(exitLimit, &handoff{front: clone(data)})
		return
	}
	c.room = room
	c.sock.ClearTimeout()
	c.state, c.gone = clientWaits, false
	c.request = append(c.request[:0], data...)
	c.comet, c.reason, c.cookie, c.body = d.Comet, d.Reason, d.RequestCookie, len(body)
	c.kind, c.began = rq.rec.kind, l.events.Now()
	c.idName, c.id = rq.from.IDHeader, rq.from.ID
	l.out = rq.from.AppendTo(l.out[:0], d.Comet.Addr, rq.conf.Cookie.Name, d.RequestCookie)
	l.out = append(l.out, body...)
	c.count(1)
	c.send(rq)
	if c.hup && c.state == clientWaits {
		c.more = true
		c.hungUp()
	}
}

func clone(p []byte) []byte { return append(make([]byte, 0, len(p)), p...) }

// count adds n to the counts of requests waiting for a comet's answer.
func (c *fastConn) count(n int64) {
	c.comet.Load.Busy.Add(n)
	c.loop.b.metrics.held.Add(float64(n))
	if c.kind == recordPoll {
		c.comet.Load.Held.Add(n)
	}
}

// hungUp is called when a waiting client closes or half-closes its connection. Like [upstream.Watcher],
// it leaves time for an immediate answer to arrive.
func (c *fastConn) hungUp() {
	if c.gone {
		return
	}
	c.gone = true
	if c.loop.since(c.began) >= upstream.Moment {
		c.depart()
		return
	}
	c.loop.events.Timeouts(upstream.Moment).Set(&c.sock)
}

// depart records and abandons a request whose client has gone.
func (c *fastConn) depart() {
	b := c.loop.b
	r := record{began: c.began, ended: c.loop.events.Now(), comet: c.comet, reason: c.reason, kind: c.kind, by: byNobody, in: int64(c.body)}
	b.finish(&r, c)
	c.Ended()
}

// send sends the request that is in the loop's buffer.
func (c *fastConn) send(rq *request) {
	l := c.loop
	c.wire = l.pool(backendOf(c.comet).up).Conn()
	c.wire.Ask(c, l.out, c.kind == recordPoll, rq.out.Wait, rq.conf.Limits.DialTimeout)
}

// Failed is called when the comet gives no answer. The handler decides what to do next.
func (c *fastConn) Failed(fail *upstream.Failure) {
	c.wire = nil
	c.leave(exitFailed, c.handoff(fail, nil))
}

// handoff returns the state that the handler needs to take over a request already sent.
func (c *fastConn) handoff(fail *upstream.Failure, w *upstream.Conn) *handoff {
	c.count(-1)
	return &handoff{
		front: c.request,
		prior: &priorAttempt{
			id:       c.id,
			Decision: fleet.Decision{Comet: c.comet, Reason: c.reason, RequestCookie: c.cookie},
			room:     c.room, began: c.began, waited: c.loop.since(c.began), fail: fail, wire: w,
		},
	}
}

// Begun passes an answer that the fast path cannot relay to the handler.
func (c *fastConn) Begun(w *upstream.Conn) {
	c.wire = nil
	c.leave(exitAnswer, c.handoff(nil, w))
}

// Answered is called with the whole answer of the comet.
func (c *fastConn) Answered(a upstream.Answer, answer []byte) {
	l, status, body := c.loop, a.Status, a.Body
	if a.Edit || c.idName != "" {
		l.out = a.AppendTo(l.out[:0], answer, c.idName, c.id.Bytes())
		answer = l.out
	}
	watched := c.kind == recordPoll && l.b.drains.watched.Load() > 0
	if watched {
		l.b.notePoll(c.comet)
	}
	c.count(-1)
	c.room.leave()
	c.wire = nil
	now := l.events.Now()
	r := record{
		began: c.began, ended: now, waited: now.Sub(c.began), comet: c.comet, reason: c.reason, kind: c.kind,
		by: byComet, status: status, in: int64(c.body), out: int64(body),
	}
	if r.saw(answer[len(answer)-body:]); r.lost {
		l.parse(&l.rq, c.peer, c.over, c.request)
		c.slot.toldLost(l.rq.ClientID)
		l.b.shortLived.lost(l.rq.conf.address(l.rq.IP), l.rq.ClientID, now) // a first loss; later ones leave the fast path
	} else if watched && l.b.drains.rebalancer.census.Load() != nil {
		sent, _ := l.parse(&l.rq, c.peer, c.over, c.request)
		l.rq.messages, _ = bayeux.Parse(sent) // without them, the poll is not counted
		r.answer = answer[len(answer)-body:]
		l.b.pollAnswered(&l.rq, &r)
	}
	l.b.fleet.Answered(c.comet)
	if what := faultOfStatus(status, fleet.KindBayeux, c.kind == recordPoll); what != "" {
		l.parse(&l.rq, c.peer, c.over, c.request) // the routing keys identify the reporting client
		l.b.fleet.Observe(c.comet, what, &l.rq.RoutingKeys)
	}
	l.b.finish(&r, c)
	l.path.metrics.answers.Inc()
	if hsts := l.b.conf().TLS.strictTransport(); hsts != "" && c.over != nil && !hasLine(answer[:len(answer)-body], fasthttp.HeaderStrictTransportSecurity) {
		answer = withLine(answer, body, fasthttp.HeaderStrictTransportSecurity, hsts)
	}
	if c.last = l.stopping; c.last {
		answer = withLine(answer, body, fasthttp.HeaderConnection, "close")
	}
	n, err := c.sock.Write(answer)
	switch {
	case err == nil:
		c.rest()
	case errors.Is(err, eventloop.ErrAgain):
		c.state = clientWrites
		c.answer = clone(answer[n:])
		l.events.Timeouts(l.b.conf().Limits.WriteTimeout).Set(&c.sock)
	default:
		c.close()
	}
}

// withLine returns a copy of answer with one more header.
func withLine(answer []byte, body int, name, value string) []byte {
	head := len(answer) - body - len("\r\n")
	out := append(make([]byte, 0, len(answer)+len(name)+len(value)+len(": \r\n")), answer[:head]...)
	out = headers.AppendLine(out, name, []byte(value))
	return append(out, answer[head:]...)
}

// hasLine tells whether the head of an answer has a header.
func hasLine(head []byte, name string) bool {
	for line := range bytes.Lines(head) {
		if len(line) > len(name) && line[len(name)] == ':' && strings.EqualFold(string(line[:len(name)]), name) {
			return true
		}
	}
	return false
}

// describe fills in the request's access log fields. They are rarely needed, so it parses the request
// again.
func (c *fastConn) describe(f *accesslog.Request) {
	l := c.loop
	h := &fasthttp.RequestHeader{}
	l.mem.Reset(c.request)
	l.br.Reset(&l.mem)
	if h.Read(l.br) != nil {
		return // not expected: the request was parsed before
	}
	f.Client = l.b.inForce().proxies.Client(c.peer, h.PeekAll(fasthttp.HeaderXForwardedFor))
	f.Method, f.Target, f.Proto, f.Host = h.Method(), h.RequestURI(), h.Protocol(), h.Host()
	f.Agent, f.Referer = h.UserAgent(), h.Referer()
	if c.idName != "" {
		f.ID = c.id.Bytes()
	}
	if c.over != nil {
		f.TLS = c.over.version
	}
}
