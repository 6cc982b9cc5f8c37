package balancer

import (
	"io"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/bayeux"
	"github.com/valyala/fasthttp"
)

// migration is the state of a request that moves its client. The /meta/connect is rewritten so that the
// comet answers at once with all queued messages. That answer is relayed with its connect reply changed
// to "session unknown" and advice to handshake. The session is disconnected a little later, so that
// messages in flight are still accepted.
//
// A client with the ack extension is moved only by an answer that contains nothing but replies, because
// its connect has then acknowledged all earlier messages.
type migration struct {
	drain *drain
	acks  bool // the connect acknowledges: the ack extension is in use
	last  bool // time is up: move the client whatever the answer contains

	// In a rebalancing only.
	round  *round
	source *source
	next   *fleet.Comet // set once the answer moves the client
}

// passWhole relays an answer that must be inspected in full: one that moves its client, or one from a
// comet that may not know the session.
func (b *Balancer) passWhole(rq *request, w *upstream.Conn, d fleet.Decision, end func()) *upstream.Failure {
	response := &rq.ctx.Response
	if fail := relay(rq.ctx, w, getReader(w), &rq.conf.Limits, &rq.rec, func() {}, nil); fail != nil {
		return fail
	}
	if rq.ctx.Hijacked() { // the answer is streamed to an HTTP/1.0 client
		end()
		b.finishAnswered(rq, d)
		return nil
	}
	if response.IsBodyStream() {
		whole, err := io.ReadAll(response.BodyStream())
		if closeErr := response.CloseBodyStream(); err != nil || closeErr != nil {
			return &upstream.Failure{Stage: upstream.Answering, Err: io.ErrUnexpectedEOF}
		}
		response.ImmediateHeaderFlush = false
		response.SetBodyRaw(whole)
	}
	if d.Reason == ReasonDraining && disowns(unwrapJSONP(rq.callback, response.Body())) {
		rq.stranger = true
		rq.asItCame()
		response.Reset()
		return &upstream.Failure{Stage: upstream.UnknownSession, Err: errStranger}
	}
	if rq.rec.kind == recordPoll && d.Reason == ReasonDraining {
		b.notePoll(d.Comet)
	}
	switch {
	case rq.migration != nil:
		b.move(rq, d)
	case rq.called:
		rq.addLastSaid()
	}
	end()
	b.finishAnswered(rq, d)
	return nil
}

// move rewrites the comet's answer so that it moves the client, if possible.
func (b *Balancer) move(rq *request, d fleet.Decision) {
	t, response := rq.migration, &rq.ctx.Response
	replies, err := bayeux.Parse(unwrapJSONP(rq.callback, response.Body()))
	if err != nil || response.StatusCode() != fasthttp.StatusOK {
		return // superseded by another poll, say
	}
	reply, bare := connectReply(replies)
	switch {
	case reply == nil:
		return
	case b.sharesSessions(d.Comet):
		if t.round != nil && b.sendOn(rq, reply, d.Reason) { // a drain needs no new cookie
			b.moved(t.drain, false)
		}
		return
	case !reply.Successful:
		if a, ok := bayeux.ParseAdvice(reply.Advice); ok && a.Reconnect == bayeux.ReconnectHandshake {
			b.moved(t.drain, false) // by the comet itself
		}
		return
	case t.acks && !bare && !t.last:
		return // wait for the next connect to acknowledge these messages
	case !t.last && !t.drain.hasRoom():
		return // others have gone since it got its turn
	case t.round != nil && !b.sendOn(rq, reply, d.Reason):
		return
	}
	t.drain.noteDeparture(b.identifyClient(rq))
	connect := rq.connect()
	b.disconnectLater(rq, d, connect.ClientID)
	lost := sessionLost(connect)
	reply.Raw = bayeux.RawJSON(lost.AppendJSON(nil))
	rq.rewrite(replies)
	b.moved(t.drain, t.acks && !bare)
}

// rewrite replaces the answer's body with messages.
func (rq *request) rewrite(messages []bayeux.Message) {
	body := appendMessages(nil, messages)
	if rq.callback != "" {
		body = bayeux.AppendJSONP(nil, rq.callback, body)
	}
	rq.ctx.Response.SetBodyRaw(body)
	rq.ctx.Response.Header.Del(fasthttp.HeaderETag)
	rq.rec.out = int64(len(body))
}

// moved counts a client that was moved by its poll.
func (b *Balancer) moved(dr *drain, forced bool) {
	dr.polls.Add(1)
	counts := backendOf(dr.comet.Current()).counts
	counts.moved[movedByPoll].Inc()
	if forced {
		dr.forced.Add(1)
		counts.moved[movedByForce].Inc()
	}
}

// connectReply finds the reply to the connect. The answer is bare when it brings
// nothing but replies.
func connectReply(replies []bayeux.Message) (reply *bayeux.Message, bare bool) {
	bare = true
	for i := range replies {
		switch m := &replies[i]; {
		case !m.HasSuccessful:
			bare = false
		case m.Channel == bayeux.MetaConnect:
			reply = m
		}
	}
	return reply, bare
}

// forceMove answers a poll that is broken off at the end of a drain and cannot be sent
// again, because of what else is in its batch.
func (b *Balancer) forceMove(rq *request, c *fleet.Comet) *outcome {
	if b.sharesSessions(c) {
		return &outcome{why: ReasonDrained, reply: goOn}
	}
	if dr := backendOf(c.Current()).drain.Load(); dr != nil {
		dr.noteDeparture(b.identifyClient(rq))
		b.moved(dr, true)
	}
	unsure := refusal(bayeux.ErrorCometLost)
	return &outcome{why: ReasonDrained, reply: func(m *bayeux.Message) bayeux.Reply {
		if m.Channel == bayeux.MetaConnect {
			return sessionLost(m)
		}
		return unsure(m)
	}}
}
