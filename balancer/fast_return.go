package balancer

import (
	"slices"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/headers"
)

// After a server's death, nearly all of its clients have to wait for a place at another. They begin that wait in their event
// loop, because a visit to the handler only to be parked would delay the first ones, and the clients of the healthy servers.

// handOverHandshake gives the handler the request in the loop's scratch space, which has a handshake.
func (c *fastConn) handOverHandshake(data []byte) {
	l := c.loop
	isPlain := !l.rq.out.Held && !headers.AuthenticatesConnection(&l.header)
	if !isPlain || !l.b.needsOnlyPlace(c.slot) {
		c.handToServer(exitHandshake, &handoff{unread: cloneExact(data)})
		return
	}
	c.awaitPlace(exitHandshake, &parkedRequest{waitState: waitState{arrived: l.events.Now()}, request: cloneExact(data)})
}

// handOverSocket gives the handler the repeated upgrade of a WebSocket whose client has sent a message for its next comet.
func (c *fastConn) handOverSocket(s *webSocket) {
	l := c.loop
	h := s.repeatUpgrade(c.sock.TakeBack())
	if s.targetSession != "" || !l.b.needsOnlyPlace(c.slot) || !l.parseUpgrade(c, s) {
		c.handToServer(exitReattach, h)
		return
	}
	h.resumed.request = h.unread
	c.awaitPlace(exitReattach, h.resumed)
}

// parseUpgrade puts the routing keys of a WebSocket's upgrade into the loop's scratch space.
func (l *fastLoop) parseUpgrade(c *fastConn, s *webSocket) (ok bool) {
	l.input.Reset(slices.Concat([]byte(s.upgrade), []byte("\r\n")))
	l.br.Reset(&l.input)
	if l.header.Read(l.br) != nil || headers.AuthenticatesConnection(&l.header) {
		return false
	}
	l.rq = request{}
	l.rq.initFromHeader(&l.header, l.b.snapshot(), c.peer, c.tls != nil)
	l.rq.Kind = fleet.KindBayeux
	l.rq.Upgrade = true
	l.rq.NoUserAgent = len(l.header.UserAgent()) == 0
	l.rq.CanReattach = true
	l.rq.Rehandshake = true
	return true
}

// awaitPlace admits and routes the request in the loop's scratch space, and parks it as p unless its place is free.
func (c *fastConn) awaitPlace(why exitReason, p *parkedRequest) {
	l, b := c.loop, c.loop.b
	rq := &l.rq
	rq.readAffinityAndRoute(&l.header)
	if d := b.fleet.Route(&rq.RoutingKeys); d.Comet != nil && b.admission.takeReturn(&rq.conf.Config) {
		p.admitted = true
		p.isReturn = true
		b.reservePlace(&p.waitState, &rq.RoutingKeys, d)
	}
	if !p.place.IsWaiting() {
		c.handToServer(why, p.toHandoff())
		return
	}
	p.aged = true
	p.awaitsTurn = true
	rq.wait = p.waitState
	p.until = rq.refusalDeadline(rq.conf.HandshakeWait)
	p.jitter = rq.wait.jitter
	rq.wait = waitState{}
	c.kind, c.reason, c.bodyLen = 0, "", 0 // of its last request
	c.park(p)
}
