package drain

import (
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/bayeux"
)

// Dismissal is the state of a poll that is to end its client's session. The comet answers that poll at once, with all queued
// messages. The owner then calls Conclude, and may have to change the connect's reply to "session unknown". The session is
// disconnected a little later, so that messages in flight are still accepted.
//
// A client with the ack extension is dismissed only by a response that contains nothing but replies, because its connect has
// then acknowledged all earlier messages.
//
// A Dismissal belongs to the goroutine of its poll.
type Dismissal struct {
	mover
	manager  *Manager
	usesAck  bool
	isForced bool         // The time is up, so the client leaves whatever the response contains.
	next     *fleet.Comet // It is set once the client has a ticket.
}

// Response is a comet's response to a poll.
type Response struct {
	ConnectReply   *bayeux.Message
	HasOnlyReplies bool
}

// Conclude decides whether the client is told to handshake. If next is not nil, the client's cookie has to name that comet.
func (ds *Dismissal) Conclude(keys *fleet.RoutingKeys, from fleet.Decision, r Response) (isDismissed bool, next *fleet.Comet) {
	m := ds.manager
	dr := ds.drain
	advice, _ := bayeux.ParseAdvice(r.ConnectReply.Advice)
	hasUnacknowledged := ds.usesAck && !r.HasOnlyReplies
	switch {
	case m.owner.SharesSessions(from.Comet):
		if ds.round != nil && ds.assignNext(keys, from.Reason, advice) { // A drain needs no new cookie.
			dr.countMoved(byPoll)
			return false, ds.next
		}
		return false, nil
	case !r.ConnectReply.Successful:
		if advice.Reconnect == bayeux.ReconnectHandshake {
			dr.countDismissedPoll(keys.ClientID, false) // The comet itself has dismissed the client.
		}
		return false, nil
	case hasUnacknowledged && !ds.isForced:
		return false, nil // The next connect will acknowledge these messages.
	case !ds.isForced && !dr.hasRoom(m.fleet.Snapshot()):
		return false, nil // Others have left since the client got its turn.
	case ds.round != nil && !ds.assignNext(keys, from.Reason, advice):
		return false, nil
	}
	dr.noteDeparture(m.Identify(keys))
	dr.countDismissedPoll(keys.ClientID, hasUnacknowledged)
	return true, ds.next
}

// assignNext gives the client a ticket, unless it has one. It returns false if the client stays after all.
func (ds *Dismissal) assignNext(keys *fleet.RoutingKeys, why fleet.Reason, advice bayeux.Advice) bool {
	if advice.MultipleClients && why != fleet.ReasonClientID {
		return false // The census has not seen the browser's other tab, whose poll is still held.
	}
	if ds.next == nil {
		ds.next = ds.round.issueTicket(ds.source, ticket{browser: ds.manager.BrowserOf(keys.Cookie)})
	}
	return ds.next != nil
}

// HasTicket reports whether a rebalancing has named the client's next comet. ds may be nil.
func (ds *Dismissal) HasTicket() bool { return ds != nil && ds.next != nil }

// Cancel gives back the turn of a client that turns out to belong to another comet.
func (ds *Dismissal) Cancel() { ds.drain.returnTurn() }

// DisconnectLater has disconnect called a little later, to end the session of a dismissed client at its comet. That may wait.
// It returns false if too many sessions are waiting for their end. Those that are left when the drain ends expire by themselves.
func (ds *Dismissal) DisconnectLater(disconnect func(at *fleet.Comet)) (isScheduled bool) {
	return ds.drain.disconnects.add(deferredDisconnect{due: time.Now().Add(disconnectAfter), send: disconnect})
}
