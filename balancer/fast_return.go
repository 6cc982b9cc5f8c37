package balancer

import (
	"github.com/halleycomet/halley/balancer/internal/headers"
)

// After a server's death, nearly all of its polling clients have to wait for a place at another. They begin that wait in their event
// loop, because a visit to the handler only to be parked would delay the first ones, and the clients of the healthy servers.

// handOverHandshake gives the handler the request in the loop's scratch space, which has a handshake.
func (c *fastConn) handOverHandshake(data []byte) {
	l := c.loop
	isPlain := !l.rq.out.Held && !headers.AuthenticatesConnection(&l.header)
	if !isPlain || !l.b.needsOnlyPlace(c.slot) {
		c.handOver(exitHandshake, data)
		return
	}
	c.awaitPlace(&parkedRequest{waitState: waitState{arrived: l.events.Now()}, request: cloneExact(data)})
}

// awaitPlace admits and routes the request in the loop's scratch space, and parks it as p unless its place is free.
func (c *fastConn) awaitPlace(p *parkedRequest) {
	l, b := c.loop, c.loop.b
	rq := &l.rq
	rq.readAffinityAndRoute(&l.header)
	if d := b.fleet.Route(&rq.RoutingKeys); d.Comet != nil && b.admission.takeReturn(&rq.conf.Config) {
		p.admitted = true
		p.isReturn = true
		b.reservePlace(&p.waitState, &rq.RoutingKeys, d)
	}
	if !p.place.IsWaiting() {
		c.handToHandler(exitHandshake, p.toHandoff())
		return
	}
	p.aged = true
	p.awaitsAdmission = true
	rq.wait = p.waitState
	p.until = rq.refusalDeadline(rq.conf.HandshakeWait)
	p.jitter = rq.wait.jitter
	rq.wait = waitState{}
	c.kind, c.reason, c.bodyLen = 0, "", 0 // of its last request
	c.park(p)
}
