package balancer

import (
	"errors"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/internal/net/tcpinfo"
)

// OnAnswer is called with the whole answer of the comet.
func (c *fastConn) OnAnswer(a upstream.Answer, answer, content []byte) {
	l := c.loop
	c.cometConn = nil
	r := c.beginAnswer(a)
	r.answer = content
	r.bytesOut = int64(len(r.answer))
	r.noteSessionUnknown(r.answer)
	if r.sessionUnknown { // a first loss, which is not delayed; later ones leave the fast path
		rq := c.parsed()
		l.b.lossBackoff.NoteLoss(rq.conf.addressKey(rq.IP), rq.ClientID, l.events.Now())
	}
	c.endAnswer(&r)
	if c.write(c.editAnswer(a, answer)) {
		c.becomeIdle()
	}
}

// beginAnswer ends the wait for the comet, and returns the record of the request so far.
func (c *fastConn) beginAnswer(a upstream.Answer) requestRecord {
	l := c.loop
	l.b.noteAnswerBegun(c.comet, c.kind, c.reason)
	c.endInFlight()
	if c.app != nil {
		l.b.noteApplicationStatus(&c.app.keys, c.comet.Current(), a.Status)
	}
	l.path.metrics.answers.Inc()
	isTLSPoll := c.tls != nil && c.kind == recordPoll
	c.closeAfterWrite = l.stopping || l.b.closesAheadOfStop(isTLSPoll)
	c.state = clientWriting
	return requestRecord{
		began: c.began, waited: l.since(c.began), comet: c.comet, reason: c.reason, kind: c.kind,
		answeredBy: byComet, status: a.Status, bytesIn: int64(c.bodyLen),
	}
}

// endAnswer is called when nothing more is to be read from the comet.
func (c *fastConn) endAnswer(r *requestRecord) {
	c.permit.Release()
	r.ended = c.loop.events.Now()
	c.loop.b.noteAnswerEnded(r, c)
}

// editAnswer returns a whole answer, or only its head, as the client is to get it.
func (c *fastConn) editAnswer(a upstream.Answer, answer []byte) []byte {
	l := c.loop
	edits := upstream.Edits{IDName: c.conf.RequestIDHeader, ID: c.id.Bytes(), HSTS: l.b.strictTransport(c.tls != nil), Close: c.closeAfterWrite}
	switch {
	case c.app != nil:
		edits.Cookies = c.app.cookies
	case a.SetsCookie:
		l.parseRequest(&l.rq, c.conf, c.peer, c.tls, c.request) // It has passed with the same settings.
		l.rq.readAffinityAndRoute(&l.header)
		edits.DropsCookie = l.b.protectedCookies(&l.rq, c.comet)
	}
	return a.Edit(answer, edits, &l.out)
}

// write reports whether the client has taken all of p. Otherwise writeAnswer goes on later, or the connection is closed.
func (c *fastConn) write(p []byte) bool {
	n, err := c.sock.Write(p)
	switch {
	case errors.Is(err, eventloop.ErrAgain):
		c.keepAnswer(p[n:])
		c.loop.events.Timeouts(c.loop.b.conf().Limits.WriteTimeout).Set(&c.sock)
	case err != nil:
		c.close()
	}
	return err == nil
}

// closeUnlessReading is called when a write has waited too long. The kernel can hold megabytes of an application's response, and asks
// for more only when much of that has left. A steady, slow reader would look stalled meanwhile.
func (c *fastConn) closeUnlessReading() {
	limit := c.loop.b.conf().Limits.WriteTimeout
	if isReading := c.app != nil && tcpinfo.HasDeliveredWithin(&c.sock, limit); isReading {
		c.loop.events.Timeouts(limit / 10).Set(&c.sock)
	} else {
		c.close()
	}
}

// keepAnswer copies what the client has yet to take.
func (c *fastConn) keepAnswer(rest []byte) {
	if c.answerBuffer = c.loop.answers.Borrow(len(rest)); c.answerBuffer != nil {
		*c.answerBuffer = append((*c.answerBuffer)[:0], rest...)
		c.answer = *c.answerBuffer
	} else {
		c.answer = cloneExact(rest)
	}
	c.loop.answers.SlowClients++
}

// dropAnswer lets go of what the client had yet to take.
func (c *fastConn) dropAnswer() {
	if c.answer != nil {
		c.loop.answers.GiveBack(c.answerBuffer)
		c.answer, c.answerBuffer = nil, nil
		c.loop.answers.SlowClients--
	}
}

// An event loop relays an application's response in parts if it is long, or if its chunks are still coming. Meanwhile the client's
// connection is in the state clientWriting, and the server is read only when the client has taken all that came before.

func (c *fastConn) isStreaming() bool { return c.app != nil && c.app.stream != nil }

// AcceptsStream implements upstream.StreamHandler. A Bayeux response is inspected, which is left to the handler.
func (c *fastConn) AcceptsStream(a upstream.Answer, head []byte) bool {
	return c.app != nil && c.AcceptsAnswer(a, head)
}

// OnStream implements upstream.StreamHandler.
func (c *fastConn) OnStream(a upstream.Answer, head []byte, first upstream.Part) {
	c.app.counted.add(1) // until endStream
	c.app.stream = new(c.beginAnswer(a))
	c.app.unsent.client = &c.sock
	if c.writePart(first.WithHead(c.editAnswer(a, head), &c.loop.out)) {
		c.relayRest()
	}
}

// OnPartReady implements upstream.StreamHandler.
func (c *fastConn) OnPartReady() { c.writeAnswer() }

// relayRest is called when the client has taken all of a response so far.
func (c *fastConn) relayRest() {
	for c.isStreaming() {
		switch part, err := c.cometConn.ReadPart(); {
		case errors.Is(err, eventloop.ErrAgain):
			c.sock.ClearTimeout()
			return
		case err != nil:
			c.close()
			return
		case !c.writePart(part):
			return
		}
	}
	c.becomeIdle()
}

// writePart is write for a part of a stream.
func (c *fastConn) writePart(part upstream.Part) bool {
	c.app.stream.bytesOut += int64(part.Content)
	c.app.unsent.set(unsentInLoop(c.app.stream.bytesOut))
	if part.Content > 0 {
		c.comet.Current().NoteResponse()
	}
	if part.IsLast {
		c.cometConn = nil
	}
	if part.IsLast || part.IsCut {
		c.closeAfterWrite = c.closeAfterWrite || part.IsCut
		c.endStream()
	}
	return c.write(part.Bytes)
}

// endStream records a stream. That is cut if it still has its server's connection.
func (c *fastConn) endStream() {
	r := c.app.stream
	c.app.stream = nil
	c.app.unsent.lift()
	if w := c.cometConn; w != nil {
		c.cometConn, w.Client = nil, nil
		r.truncated = true
		w.Close()
	}
	c.app.counted.add(-1)
	c.endAnswer(r)
}
