package balancer

import (
	"bytes"
	"errors"
	"io"
	"math"
	"math/rand/v2"
	"net/url"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/balancer/internal/reply"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// This file rewrites polls that must not be held, because the comet is draining or has too many clients, or the
// balancer is stopping.

// A poll that gets no turn is held for a time in this range, so that its client polls again soon.
const minHoldWithoutTurn, maxHoldWithoutTurn = time.Second, 3 * time.Second

// preparePollForMove decides whether a poll about to be sent to d.Comet moves its client, and if so rewrites it. A
// poll that gets no turn has its timeout shortened instead.
func (b *Balancer) preparePollForMove(rq *request, d fleet.Decision) {
	if d.Reason == ReasonDraining {
		rq.head.Uncompressed = true // the answer tells whether the comet knows the session
	}
	if rq.rec.kind != recordPoll || rq.dismissal != nil {
		return
	}
	dr := backendOf(d.Comet.Current()).drain.Load()
	var m dismissal
	hasFollowedSession := rq.searches > 0
	if dr == nil && rq.prior == nil && !hasFollowedSession { // Otherwise it has been sent before.
		m.round, m.source = b.preparePollForCensus(rq, d)
		if m.source != nil {
			dr = m.source.drain
		}
	}
	if dr == nil {
		return
	}
	now := time.Now()
	if d.Reason != ReasonDraining { // otherwise the session may not belong to this comet
		dr.lastPoll.Store(now.UnixNano())
	}
	if rq.prior != nil && (b.fleet.MoveKey(d.Comet) != "" || isEndedPoll(rq.prior.fail)) {
		return // The fast path has sent it, so its client gets a turn at the next poll.
	}
	if !dr.mayMoveClients(b.fleet.Snapshot()) {
		return // it stays, or there is nowhere to go
	}
	connect := rq.connectMessage()
	late := m.round == nil && dr.mustForceMoves(now) // a rebalancing forces nobody
	hasTurn := !hasFollowedSession && !m.round.isBlocked() && (late || (dr.mayMoveAnother(b.fleet.Snapshot()) && dr.takeMoveToken()))
	result := movewire.Result{Later: true}
	if hasTurn {
		dr.releasing.Add(1)
		result = b.releaseSession(rq, d, dr, &m)
		dr.releasing.Add(-1)
	}
	if result.Later {
		rq.limitHoldTime(connect, minHoldWithoutTurn+rand.N(maxHoldWithoutTurn-minHoldWithoutTurn))
		return
	}
	if result.Released {
		return // the comet will refuse the poll, which then follows the session
	}
	m.drain, m.usesAck, m.forced = dr, connect.ExtField("ack") != "", late
	rq.dismissal = new(m)
	rq.limitHoldTime(connect, 0)
	rq.out.Immediate, rq.out.Wait = true, min(rq.out.Wait, rq.conf.Limits.UpstreamTimeout)
	rq.head.Uncompressed = true
}

// releaseSession asks a comet to release the session of a poll. If it declines, m has the ticket of a rebalancing.
func (b *Balancer) releaseSession(rq *request, d fleet.Decision, dr *drain, m *dismissal) movewire.Result {
	if b.fleet.MoveKey(d.Comet) == "" {
		return movewire.Result{}
	}
	ticket := moveTicket{browser: clientKeyOf(b.fleet.BrowserID(rq.Cookie))}
	if m.round != nil {
		m.next = m.round.issueTicket(m.source, ticket)
		if m.next == nil {
			return movewire.Result{Later: true}
		}
	}
	rq.out.Worker.Blocking()
	mayWait := m.round != nil || time.Now().Before(dr.lastMoveDeadline())
	result, isSilent := b.drains.sendOrder(d.Comet, order{verb: movewire.Release, clientID: rq.ClientID, repeats: mayWait, timeout: orderTimeout})
	if result.Later { // The comet may have taken the session back since an earlier release.
		dr.settleRelease(releasedClientOf(rq), false)
	}
	result.Later = result.Later || (isSilent && mayWait)
	if result.Later && m.round != nil {
		ticket.to = m.next
		m.round.returnTicket(m.source, ticket)
	}
	if result.Released {
		rq.nextComet = m.next
		dr.noteDeparture(b.identifyClient(rq))
		dr.releases.add(releasedClientOf(rq))
	}
	return result
}

// connectMessage is the /meta/connect of a poll.
func (rq *request) connectMessage() *bayeux.Message {
	for i := range rq.messages {
		if rq.messages[i].Channel == bayeux.MetaConnect {
			return &rq.messages[i]
		}
	}
	return nil
}

// limitHoldTime bounds how long the comet may hold the connect.
func (rq *request) limitHoldTime(connect *bayeux.Message, most time.Duration) {
	if a, ok := bayeux.ParseAdvice(connect.Advice); ok && a.Timeout >= 0 && a.Timeout <= most {
		return
	}
	if rq.original == nil {
		rq.original = &originalPoll{connect: *connect, body: rq.out.Body, length: rq.head.Body, target: rq.head.Target, wait: rq.out.Wait}
	}
	connect.Set("advice", connect.Advice.With("timeout", bayeux.RawJSON(strconv.FormatInt(most.Milliseconds(), 10))))
	rq.encodeMessages(rq.messages, &rq.out, &rq.head)
}

// originalPoll is a request as its client sent it, before its connect was hurried.
type originalPoll struct {
	connect bayeux.Message
	body    []byte
	length  int64
	target  []byte
	wait    time.Duration
}

// undoRewrite undoes the changes made to move a client that turned out not to belong to the draining comet.
func (rq *request) undoRewrite() {
	if t := rq.dismissal; t != nil {
		t.drain.returnMoveToken()
	}
	rq.dismissal, rq.out.Immediate = nil, false
	if o := rq.original; o != nil {
		rq.original = nil
		*rq.connectMessage() = o.connect
		rq.out.Body, rq.head.Body, rq.head.Target, rq.out.Wait = o.body, o.length, o.target, o.wait
	}
	if !rq.Upgrade { // a WebSocket must keep the extensions that it has
		rq.head.Uncompressed = false
	}
}

// hasOnlyConnects reports whether every message in the request is a /meta/connect.
func (rq *request) hasOnlyConnects() bool {
	for i := range rq.messages {
		if rq.messages[i].Channel != bayeux.MetaConnect {
			return false
		}
	}
	return true
}

// dismissal is the state of a request that moves its client. The /meta/connect is rewritten so that the
// comet answers at once with all queued messages. That answer is relayed with its connect reply changed
// to "session unknown" and advice to handshake. The session is disconnected a little later, so that
// messages in flight are still accepted.
//
// A client with the ack extension is moved only by an answer that contains nothing but replies, because
// its connect has then acknowledged all earlier messages.
type dismissal struct {
	drain   *drain
	usesAck bool // the connect acknowledges: the ack extension is in use
	forced  bool // time is up: move the client whatever the answer contains

	// In a rebalancing only.
	round  *rebalanceRound
	source *moveSource
	next   *fleet.Comet // set once the client has a ticket
}

// relayBuffered relays an answer that must be inspected in full: one that moves its client, or one from a
// comet that may not know the session.
func (b *Balancer) relayBuffered(rq *request, w *upstream.Conn, d fleet.Decision, end func()) *upstream.Failure {
	response := &rq.ctx.Response
	if fail := relayAnswer(rq.ctx, w, getReader(w), &rq.conf.Limits, &rq.rec, func() {}, nil); fail != nil {
		return fail
	}
	if rq.ctx.Hijacked() { // the answer is streamed to an HTTP/1.0 client
		end()
		b.recordCometAnswer(rq, d)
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
	if d.Reason == ReasonDraining && reply.IsSessionUnknown(reply.UnwrapJSONP(rq.callback, response.Body())) {
		rq.notOnDraining = true
		rq.undoRewrite()
		response.Reset()
		return &upstream.Failure{Stage: upstream.UnknownSession, Err: errNotOnDrainingComet}
	}
	if rq.isResentForShutdown() && response.StatusCode() != fasthttp.StatusOK {
		response.Reset() // An error page cannot carry the messages of the original poll, so the balancer replies.
		return &upstream.Failure{Stage: upstream.Released, Err: upstream.ErrInterrupted}
	}
	if rq.rec.kind == recordPoll && d.Reason == ReasonDraining {
		b.drains.notePollForDrain(d.Comet)
	}
	switch {
	case rq.dismissal != nil:
		b.dismissByAnswer(rq, d)
	case rq.isResentForShutdown():
		rq.prependToAnswer(rq.originalPollMessages())
	}
	end()
	b.recordCometAnswer(rq, d)
	return nil
}

// dismissByAnswer rewrites the comet's answer so that it moves the client, if possible.
func (b *Balancer) dismissByAnswer(rq *request, d fleet.Decision) {
	m, response := rq.dismissal, &rq.ctx.Response
	replies, err := bayeux.Parse(reply.UnwrapJSONP(rq.callback, response.Body()))
	if err != nil || response.StatusCode() != fasthttp.StatusOK {
		return // superseded by another poll, say
	}
	connectReply, bare := reply.FindConnect(replies)
	switch {
	case connectReply == nil:
		return
	case b.live.sharesSessions(d.Comet):
		if m.round != nil && b.assignNextComet(rq, connectReply, d.Reason) { // a drain needs no new cookie
			m.drain.countMoved(movedByPoll)
		}
		return
	case !connectReply.Successful:
		if a, ok := bayeux.ParseAdvice(connectReply.Advice); ok && a.Reconnect == bayeux.ReconnectHandshake {
			m.drain.countDismissedPoll(rq, false) // by the comet itself
		}
		return
	case m.usesAck && !bare && !m.forced:
		return // wait for the next connect to acknowledge these messages
	case !m.forced && !m.drain.mayMoveAnother(b.fleet.Snapshot()):
		return // others have gone since it got its turn
	case m.round != nil && !b.assignNextComet(rq, connectReply, d.Reason):
		return
	}
	m.drain.noteDeparture(b.identifyClient(rq))
	connect := rq.connectMessage()
	b.disconnectLater(rq, d, connect.ClientID)
	lost := reply.SessionLost(connect)
	connectReply.Raw = bayeux.RawJSON(lost.AppendJSON(nil))
	rq.rewriteAnswer(replies)
	m.drain.countDismissedPoll(rq, m.usesAck && !bare)
}

// rewriteAnswer replaces the answer's body with messages.
func (rq *request) rewriteAnswer(messages []bayeux.Message) {
	body := reply.AppendMessages(nil, messages)
	if rq.callback != "" {
		body = bayeux.AppendJSONP(nil, rq.callback, body)
	}
	rq.ctx.Response.SetBodyRaw(body)
	rq.ctx.Response.Header.Del(fasthttp.HeaderETag)
	rq.rec.bytesOut = int64(len(body))
}

// endPolls ends the polls that a comet still holds near the end of its drain. If their sessions are to go on, the comet must
// answer them itself, or a message in flight could be lost. Their clients then poll again, and are moved at once.
// A comet that cannot be asked to answer is waited for.
func (b *Balancer) endPolls(to *upstream.Pool, keepsSessions bool) {
	switch {
	case !keepsSessions:
		to.InterruptPolls()
		b.fast.forLoopPools(to, (*upstream.LoopPool).InterruptPolls)
	case to.CanHalfClose():
		b.halfClosePolls(to, math.MaxInt, time.Now())
	}
}

// forceDismissal answers a poll that is broken off at the end of a drain and cannot be sent
// again, because of what else is in its batch.
func (b *Balancer) forceDismissal(rq *request, c *fleet.Comet) *outcome {
	if b.live.sharesSessions(c) {
		return &outcome{why: ReasonDrained, reply: reply.Reconnect}
	}
	if dr := backendOf(c.Current()).drain.Load(); dr != nil {
		dr.noteDeparture(b.identifyClient(rq))
		dr.countDismissedPoll(rq, true)
	}
	unsure := reply.Refusal(bayeux.ErrorCometLost)
	return &outcome{why: ReasonDrained, reply: func(m *bayeux.Message) bayeux.Reply {
		if m.Channel == bayeux.MetaConnect {
			return reply.SessionLost(m)
		}
		return unsure(m)
	}}
}

// encodeMessages replaces the request's messages, keeping the encoding that the client used: JSON or a form in the
// body of a POST, or the query of a GET for JSONP.
func (rq *request) encodeMessages(messages []bayeux.Message, out *upstream.Request, from *headers.Request) {
	text := reply.AppendMessages(nil, messages)
	if rq.ctx.IsGet() {
		path, _ := headers.Target(from.Header)
		from.Target = replaceMessages(path, text)
		return
	}
	if mime := rq.ctx.Request.Header.ContentType(); isForm(mime, rq.out.Body) {
		text = append([]byte("message="), url.QueryEscape(string(text))...)
	}
	out.Body, from.Body = text, int64(len(text))
}

// isForm reports whether bayeux.Texts treats the body as a form.
func isForm(mime, body []byte) bool {
	texts := bayeux.Texts(string(mime), body)
	return len(texts) != 1 || !bytes.Equal(texts[0], body)
}

// replaceMessages replaces all message parameters in a query with one that holds text. Other parameters
// are unchanged.
func replaceMessages(path, text []byte) []byte {
	path, query, _ := bytes.Cut(path, []byte{'?'})
	out := append(append([]byte(nil), path...), '?')
	for pair := range bytes.SplitSeq(query, []byte{'&'}) {
		name, _, _ := bytes.Cut(pair, []byte{'='})
		if plain, err := url.QueryUnescape(string(name)); err != nil || plain == "message" || len(pair) == 0 {
			continue
		}
		out = append(append(out, pair...), '&')
	}
	return append(append(out, "message="...), url.QueryEscape(string(text))...)
}

var errNotOnDrainingComet = errors.New("the session does not belong to the draining comet")

// routeToDraining routes a request that has only its address as a key to the comet it used before that comet
// began to drain, or became suspect. Otherwise the request would go elsewhere at once and leave its session behind. If the
// client's session is on another comet, the former one says that it does not know it, and the request is then routed
// normally.
func (b *Balancer) routeToDraining(rq *request, d fleet.Decision) (fleet.Decision, bool) {
	anyIsSetAside := b.drains.active.Load() > 0 || b.fleet.Snapshot().HasSuspect
	if d.Reason != ReasonIP || rq.notOnDraining || !anyIsSetAside {
		return d, false
	}
	isSetAside := func(c *fleet.Comet) bool {
		continuesElsewhere := b.live.sharesSessions(c) && b.fleet.Snapshot().CanTakeClientsOf(c)
		return (backendOf(c).isBeingEmptied() || c.IsWorthAsking()) && !continuesElsewhere
	}
	c := b.fleet.CometBeforeDrain(rq.IP, isSetAside)
	if c == nil || !isSetAside(c) || (c == d.Comet && c.Is(Suspect)) {
		return d, false
	}
	return fleet.Decision{Comet: c, Reason: ReasonDraining}, true
}

// needsHandlerForMove reports whether a request must leave the fast path, because its client may be moved or may have
// been. It also prepares a poll for the census of a rebalancing.
func (b *Balancer) needsHandlerForMove(rq *request, d fleet.Decision) bool {
	if b.drains.active.Load() > 0 {
		pollsDrainingServer := rq.out.Held && backendOf(d.Comet.Current()).drain.Load() != nil && !d.Comet.KeepsClients()
		if d.Reason == ReasonIP || pollsDrainingServer {
			return true
		}
	}
	if !rq.out.Held {
		return false
	}
	ro, _ := b.preparePollForCensus(rq, d)
	return ro != nil
}

// isBeingEmptied tells whether the comet drains, and still has clients.
func (be *backend) isBeingEmptied() bool {
	dr := be.drain.Load()
	return dr != nil && !dr.done.Load()
}
