package balancer

import (
	"cmp"
	"time"

	"github.com/halleycomet/halley/balancer/internal/reply"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/balancer/internal/wssession"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/wsframe"
)

// A handshake on a WebSocket needs a turn and a place, like one over HTTP. It waits for them in its tunnel, so that the server
// gets no second upgrade, on which it might log the user in again.

// nextBytes says what the bytes are that a tunnel forwards to the server next.
type nextBytes uint8

const (
	// nextOther: they need no turn.
	nextOther nextBytes = iota
	// nextUnread: they are of a Bayeux WebSocket's first message, which no dialogue has read.
	nextUnread
	// nextHandshake: they complete a handshake.
	nextHandshake
	// nextReroutableHandshake: they are a handshake that another server could get instead.
	nextReroutableHandshake
)

// Admit implements tunnel.Owner.
func (o *tunnelOwner) Admit(t *tunnel.Tunnel, p []byte) tunnel.Wait {
	next := o.next
	o.next = nextOther
	if next == nextOther || (next == nextUnread && !o.countsAsHandshake(p)) {
		return nil
	}
	conf := o.b.conf()
	if o.hasTurn || conf.hasFixedRate() {
		place := o.place
		if !o.hasTurn && place == nil { // It need not wait, but drains go by the handshakes that have a place.
			place = placesAt(o.comet, o.isFurtherPath).handshakes.Enter(o.address)
		}
		o.place = nil
		o.hasTurn = false
		o.watchHandshake(next, place)
		return nil
	}
	w := &socketWait{owner: o, tunnel: t, kind: next}
	w.reserveTurn(conf)
	if w.mayPass() {
		o.watchHandshake(w.kind, w.place)
		return nil
	}
	w.begin()
	return w
}

// countsAsHandshake judges an unread first message by its bytes, or failing that by the client's cookie.
func (o *tunnelOwner) countsAsHandshake(first []byte) bool {
	if messages := wssession.Peek(first); messages != nil {
		return reply.HasChannel(messages, bayeux.MetaHandshake)
	}
	return !followsCookie(o.reason)
}

// waitingSince returns when the handshake arrived that is held back, or the zero time.
func (o *tunnelOwner) waitingSince() time.Time {
	if o.wait == nil {
		return time.Time{}
	}
	return o.wait.arrived
}

// socketWait is the wait of a handshake in its tunnel. It implements tunnel.Wait, and belongs to the tunnel's driver.
type socketWait struct {
	waitState
	owner    *tunnelOwner
	tunnel   *tunnel.Tunnel
	kind     nextBytes
	turnAt   time.Time // when the rate admits it
	noTurn   Reason    // set if the rate does not admit it in time
	refuseAt time.Time
	timer    *time.Timer
}

func (w *socketWait) reserveTurn(conf *Config) {
	b := w.owner.b
	w.arrived = time.Now()
	w.refuseAt = w.deadline(&conf.Limits, conf.HandshakeWait, maxWait)
	turn := b.admission.reserveShared(conf, b.fleet.Snapshot().NumAccepting(), w.refuseAt.Sub(w.arrived))
	w.turnAt = w.arrived.Add(turn.after)
	w.noTurn = turn.refusal
	w.isReturn = turn.isReturn
}

// mayPass reserves a place once the turn has come, and reports whether the wait is over. It also is when the balancer stops,
// since a refusal would only send the client to the next balancer's queue.
func (w *socketWait) mayPass() bool {
	if hasTurn := w.noTurn == "" && !time.Now().Before(w.turnAt); hasTurn && w.place == nil {
		w.place = placesAt(w.owner.comet, w.owner.isFurtherPath).handshakes.Reserve(w.owner.address)
	}
	if hasPlace := !w.place.IsWaiting() && !w.place.HasEnded(); hasPlace {
		return true
	}
	if w.tunnel.GracefulReason() == tunnel.Stopping {
		w.leavePlace()
		return true
	}
	return false
}

func (w *socketWait) begin() {
	w.awaitsAdmission = true
	w.owner.wait = w
	w.owner.b.countWaiting(&w.waitState, 1)
	w.timer = time.AfterFunc(time.Until(w.refuseAt), w.tunnel.Wake)
	w.scheduleReview()
}

// scheduleReview has the tunnel woken at the next step of the wait.
func (w *socketWait) scheduleReview() {
	switch {
	case w.place != nil:
		w.place.Notify(w.tunnel.Wake)
		w.timer.Reset(time.Until(w.refuseAt))
	case w.noTurn == "":
		w.timer.Reset(time.Until(w.turnAt))
	}
}

// Review implements tunnel.Wait.
func (w *socketWait) Review(held []byte, mayLeave bool) (tunnel.Ruling, []byte) {
	o := w.owner
	isTimeUp := !time.Now().Before(w.refuseAt)
	if isTimeUp {
		w.place.Insist()
	}
	if w.mayPass() {
		w.end()
		o.watchHandshake(w.kind, w.place)
		return tunnel.Pass, nil
	}
	wasDismissed := w.place != nil && w.place.HasEnded()
	shouldLeave := wasDismissed || w.tunnel.GracefulReason() == tunnel.Draining
	switch {
	case shouldLeave && w.kind == nextReroutableHandshake && mayLeave:
		o.socket.leaveWithHandshake(held)
		w.Cancel()
		return tunnel.Leave, nil
	case shouldLeave || isTimeUp:
		w.Cancel()
		return tunnel.Refuse, w.refuse(held)
	}
	w.scheduleReview()
	return tunnel.Stay, nil
}

// refuse counts the refusal, and returns the replies to the messages that have waited, if those can be read.
func (w *socketWait) refuse(held []byte) []byte {
	why := cmp.Or(w.noTurn, reasonServerBusy)
	w.owner.b.metrics.answered.WithLabelValues(string(why)).Inc()
	messages := wssession.Peek(held)
	if messages == nil {
		return nil
	}
	return wsframe.TextFrame(false, reply.ToAll(messages, reply.Refusal(bayeux.ErrorTooMany)))
}

// Cancel implements tunnel.Wait.
func (w *socketWait) Cancel() {
	w.end()
	w.owner.b.withdraw(&w.waitState)
}

func (w *socketWait) end() {
	w.timer.Stop()
	w.owner.wait = nil
	w.owner.b.countWaiting(&w.waitState, -1)
}
