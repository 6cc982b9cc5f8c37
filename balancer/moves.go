package balancer

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/valyala/fasthttp"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/balancer/internal/arrival"
	"github.com/halleycomet/halley/balancer/internal/concurrency"
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/reply"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/web/movewire"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// This file follows sessions that move between Halley's comets. The comets pass a session on among themselves. The balancer only
// chooses the next comet, tells it to claim the session, and remembers where that is. Package movewire has the formats.

const (
	// maxSearches is how often the session of one request is looked for. It may move again meanwhile.
	maxSearches = 3
	// maxCometsAsked is how many comets may decline one search.
	maxCometsAsked = 3
	// orderTimeout limits the wait for a comet's response to an order. The comets give up a move sooner.
	orderTimeout = 7 * time.Second
)

// ReasonNotMoved is a reason for the balancer's own answer: the session was to move to another comet, and has ended instead.
const ReasonNotMoved Reason = "not_moved"

// TagOfSession returns the tag of the comet that has a session, as far as this balancer knows, or nothing. A clientId begins
// with the tag of the comet that has made it, but the session may have moved since.
func (b *Balancer) TagOfSession(clientID string) string {
	if c := b.fleet.Owner(clientID); c != nil {
		return string(c.Tag)
	}
	return ""
}

// trail is what is known of a session that has to be looked for.
type trail struct {
	absence movewire.Absence // empty if there is nothing to look for
	at      *fleet.Comet     // the comet that has said so, or nil
}

var errMisdirected = errors.New("the comet does not serve the session")

// moveHeader returns the value of movewire.Header for a client's request to c, or nothing.
func (b *Balancer) moveHeader(rq *request, c *fleet.Comet) string {
	r := movewire.Request{Key: b.fleet.MoveKey(c)}
	_, namesSession := sticky.ClientIDTag(rq.ClientID)
	switch {
	case r.Key == "" || rq.Kind != fleet.KindBayeux:
		return ""
	case rq.Upgrade && !rq.CanReattach:
		r.Verb = movewire.Opaque
	case rq.Upgrade && namesSession:
		r.Verb = movewire.Session
		if s := rq.wait.socket; s != nil && s.state == socketResuming && s.reattach.departed == rq.ClientID {
			r.Verb = movewire.Kept
		}
		r.ClientID = rq.ClientID
	}
	return r.String()
}

// checkMisdirected ends a request that a comet has not processed, because its session is elsewhere. The response has no body.
func checkMisdirected(w *upstream.Conn, a upstream.Answer, head []byte, isAllRead bool) *upstream.Failure {
	if a.Status != fasthttp.StatusMisdirectedRequest {
		return nil
	}
	absence := movewire.ParseAbsence(upstream.Header(head, movewire.Header))
	if absence == "" {
		return nil
	}
	if isAllRead && a.Body == 0 && !a.Close && w.Upload == nil {
		w.Pool.Put(w)
	} else {
		w.Close()
	}
	return &upstream.Failure{Stage: upstream.Misdirected, Err: errMisdirected, Absence: absence}
}

// routeToSession is routeOrWait, and looks for a session that may have moved. t is what a comet has just said of it, if anything.
func (b *Balancer) routeToSession(rq *request, t trail) (fleet.Decision, *outcome) {
	if s := rq.wait.socket; s != nil && t.absence == "" && rq.ClientID != "" {
		t = s.reattach.trail
		s.reattach.trail = trail{}
	}
	if t.absence == "" {
		d := b.routeOrWait(rq)
		if !b.mayHaveMoved(rq, d) {
			return d, nil
		}
		t = trail{absence: movewire.Unknown}
	}
	if o := b.followSession(rq, t); o != nil {
		return fleet.Decision{}, o
	}
	return b.routeOrWait(rq), nil
}

// mayHaveMoved reports whether the session of a request has to be looked for although no comet has said so.
func (b *Balancer) mayHaveMoved(rq *request, d fleet.Decision) bool {
	if _, ok := sticky.ClientIDTag(rq.ClientID); !ok || rq.Handshake || rq.isParkedOrGone() {
		return false
	}
	switch {
	case d.Owner != nil && b.fleet.MoveKey(d.Owner) != "":
		// After a kill, clients are told at once. But a session must not outlive the refusal of its subscribe.
		return d.Owner.MayHaveReleased() || rq.subscribes || b.fleet.Owner(rq.ClientID) == nil
	case d.Comet != nil && rq.wait.socket != nil:
		return b.fleet.MoveKey(d.Comet) != "" && b.fleet.Owner(rq.ClientID) == nil // a wrong guess would cost a connection
	}
	return false
}

// mayHaveMoved is the same for a message on a WebSocket. c is the comet to which its clientId leads, or nil.
func (s *webSocket) mayHaveMoved(clientID string, c *fleet.Comet) bool {
	_, ok := sticky.ClientIDTag(clientID)
	switch {
	case !ok || s.state == socketWithoutSession:
		return false
	case c == nil:
		return s.owner != nil && s.b.fleet.MoveKey(s.owner.comet) != ""
	}
	return !c.IsAlive() && c.MayHaveReleased()
}

// followSession asks comets for the session of a request. It returns nil if routing now leads there.
func (b *Balancer) followSession(rq *request, t trail) *outcome {
	rq.undoRewrite()
	rq.searches++
	next := b.takeTicketOfMove(rq)
	verb := movewire.Find
	var asked []*fleet.Comet
	if t.absence == movewire.Released {
		t.at.NoteRelease()
		verb = movewire.Claim
		asked = append(asked, t.at)
	} else if next == nil {
		next = t.at // it has responded, and knows whether it has lost the session itself
	}
	mayStay := t.absence == movewire.Released && t.at.Is(lifecycle.Healthy) // as in a rebalancing
	for turn := range maxCometsAsked {
		if next == nil {
			next = b.fleet.PlaceMovedSession(&rq.RoutingKeys, asked)
		}
		if isLastChance := next == nil || turn == maxCometsAsked-1; isLastChance && mayStay {
			next = t.at
			mayStay = false
		}
		if next == nil || rq.searches > maxSearches {
			break
		}
		rq.out.Worker.Blocking()
		switch result := b.askForSession(rq, next, verb); {
		case result.Failed != "":
			if result.Failed.IsInDoubt() && rq.subscribes {
				b.drains.giveOrder(next, movewire.End, rq.ClientID)
			}
			return notMoved(result.Failed.OrEnded())
		case result.Comet != "":
			return b.noteWhereabouts(rq, t, result.Comet)
		}
		asked = append(asked, next)
		next = nil
	}
	return notMoved(movewire.NoComet)
}

// askForSession gives the order to claim or find a session. A claim counts among the comet's handshakes, which pace a drain.
func (b *Balancer) askForSession(rq *request, c *fleet.Comet, verb movewire.Verb) movewire.Result {
	if verb != movewire.Claim {
		return b.drains.giveOrder(c, verb, rq.ClientID)
	}
	place := backendOf(c).handshakes.Enter(b.fleet.AddressKey(rq.IP))
	defer place.End(concurrency.Unknown)
	result := b.drains.giveOrder(c, verb, rq.ClientID)
	if result.Comet != "" || result.Failed == movewire.Timeout {
		place.End(concurrency.Accepted)
	}
	return result
}

// noteWhereabouts has the session's requests routed to the comet with a tag.
func (b *Balancer) noteWhereabouts(rq *request, t trail, tag sticky.Tag) *outcome {
	c := b.fleet.Snapshot().WithTag(tag)
	switch {
	case c == nil: // another balancer has heard of it sooner
		return &outcome{why: ReasonNoComet, reply: reply.Refusal(bayeux.ErrorNoComet), retryable: true}
	case !c.IsAlive():
		return notMoved(movewire.Ended)
	}
	if t.at != nil {
		t.at.NoteRelease()
	}
	b.whereabouts.Remember(rq.ClientID, tag)
	if t.absence == movewire.Released {
		c.NoteArrival()
		b.drains.noteHandshake(b.identifyClient(rq), c, arrival.Accepted)
	}
	return nil
}

// notMoved tells a client that its session is lost. Unless that is certain, a refused subscribe also ends the session here.
func notMoved(why movewire.Reason) *outcome {
	return &outcome{why: ReasonNotMoved, sessionLost: !why.IsInDoubt(), reply: func(m *bayeux.Message) bayeux.Reply {
		r := reply.SessionLost(m)
		if m.Channel != bayeux.MetaConnect {
			return r
		}
		if why == movewire.LoggedOut {
			r.Advice.Reconnect = bayeux.ReconnectNone
		}
		r.SetExt(movewire.Ext, movewire.FailedExt(why))
		return r
	}}
}

// giveOrder sends a comet a request of the balancer's own. A comet that does not respond counts as having declined.
func (m *drainManager) giveOrder(c *fleet.Comet, verb movewire.Verb, clientID string) (result movewire.Result) {
	order := movewire.Request{Key: m.fleet.MoveKey(c), Verb: verb, ClientID: clientID}
	if _, isClientID := sticky.ClientIDTag(clientID); order.Key == "" || (!isClientID && verb != movewire.Report) {
		return result
	}
	conf := m.live.conf()
	head := fmt.Appendf(nil, "POST %s HTTP/1.1\r\nHost: %s\r\nContent-Length: 0\r\n", conf.Path, c.Addr)
	head = append(headers.AppendLine(head, movewire.Header, []byte(order.String())), "\r\n"...)
	body, err := sendOwnRequest(c, &upstream.Request{Head: head, Wait: orderTimeout}, conf.Limits.DialTimeout)
	if err == nil {
		err = json.Unmarshal(body, &result)
	}
	if err != nil {
		m.log.Debug("a comet has not carried out an order", zap.String("comet", c.Name), zap.String("order", string(verb)), zap.Error(err))
		return movewire.Result{}
	}
	return result
}
