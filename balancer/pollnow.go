package balancer

import (
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/bayeux"
)

// This file rewrites polls that must not be held, because the comet is draining or has too many clients, or the
// balancer is stopping.

// A poll that gets no turn is held for a time in this range, so that its client polls again soon.
const deniedLeast, deniedMost = time.Second, 3 * time.Second

// takeTurn decides whether a poll about to be sent to d.Comet moves its client, and if so rewrites it. A
// poll that gets no turn has its timeout shortened instead.
func (b *Balancer) takeTurn(rq *request, d fleet.Decision) {
	if d.Reason == ReasonDraining {
		rq.from.Uncompressed = true // the answer tells whether the comet knows the session
	}
	if rq.rec.kind != recordPoll || rq.migration != nil {
		return
	}
	dr := backendOf(d.Comet.Current()).drain.Load()
	var m migration
	if dr == nil && rq.prior == nil { // else the fast path has sent it as it came
		if m.round, m.source = b.pollArrived(rq, d); m.source != nil {
			dr = m.source.drain
		}
	}
	if dr == nil {
		return
	}
	now := time.Now()
	if d.Reason != ReasonDraining { // otherwise the session may not belong to this comet
		dr.polled.Store(now.UnixNano())
	}
	if dr.keeps || b.fleet.Snapshot().Takers() == 0 {
		return // it stays, or there is nowhere to go
	}
	connect := rq.connect()
	late := m.round == nil && dr.late(now) // a rebalancing forces nobody
	if m.round.blocked() || !late && (!dr.hasRoom() || !dr.turn()) {
		rq.hurry(connect, deniedLeast+rand.N(deniedMost-deniedLeast))
		return
	}
	m.drain, m.acks, m.last = dr, connect.ExtField("ack") != "", late
	rq.migration = new(m)
	rq.hurry(connect, 0)
	rq.out.Hurried, rq.out.Wait = true, min(rq.out.Wait, rq.conf.Limits.UpstreamTimeout)
	rq.from.Uncompressed = true
}

// connect is the /meta/connect of a poll.
func (rq *request) connect() *bayeux.Message {
	for i := range rq.messages {
		if rq.messages[i].Channel == bayeux.MetaConnect {
			return &rq.messages[i]
		}
	}
	return nil
}

// hurry bounds how long the comet may hold the connect.
func (rq *request) hurry(connect *bayeux.Message, most time.Duration) {
	if a, ok := bayeux.ParseAdvice(connect.Advice); ok && a.Timeout >= 0 && a.Timeout <= most {
		return
	}
	if rq.original == nil {
		rq.original = &original{connect: *connect, body: rq.out.Body, length: rq.from.Body, target: rq.from.Target, wait: rq.out.Wait}
	}
	connect.Set("advice", connect.Advice.With("timeout", bayeux.RawJSON(strconv.FormatInt(most.Milliseconds(), 10))))
	rq.write(rq.messages, &rq.out, &rq.from)
}

// original is a request as its client sent it, before its connect was hurried.
type original struct {
	connect bayeux.Message
	body    []byte
	length  int64
	target  []byte
	wait    time.Duration
}

// asItCame undoes the changes made to move a client that turned out not to belong to the draining comet.
func (rq *request) asItCame() {
	if t := rq.migration; t != nil {
		t.drain.giveBack()
	}
	rq.migration, rq.out.Hurried = nil, false
	if o := rq.original; o != nil {
		rq.original = nil
		*rq.connect() = o.connect
		rq.out.Body, rq.from.Body, rq.from.Target, rq.out.Wait = o.body, o.length, o.target, o.wait
	}
	rq.from.Uncompressed = false
}

// onlyConnects reports whether every message in the request is a /meta/connect.
func (rq *request) onlyConnects() bool {
	for i := range rq.messages {
		if rq.messages[i].Channel != bayeux.MetaConnect {
			return false
		}
	}
	return true
}

// call rewrites the poll so that the comet answers at once with the queued messages. kept is the
// connection on which the comet still holds the original.
func (rq *request) call(kept *upstream.Conn) {
	rq.called, rq.kept = true, kept
	rq.hurry(rq.connect(), 0)
	rq.out.Held = false
	rq.out.Wait = min(rq.out.Wait, rq.conf.Limits.UpstreamTimeout, rq.conf.StopTime/3)
	rq.from.Uncompressed = true
}
