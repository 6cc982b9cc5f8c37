package confirm

import (
	"strconv"
	"time"
)

// Nobody learns whether the response to a poll arrives, but the next connect shows when a poll has failed. Faye's client,
// browsers and balancers repeat the connect with its id. CometD's clients ask for a reply at once.

// minRetryPause is a little less than the second for which ports of CometD's clients to other languages pause after a failure.
const minRetryPause = 900 * time.Millisecond

// Client is the library of a client, as far as its handshake shows that.
type Client uint8

// The libraries that are told apart.
const (
	OtherClient Client = iota
	CometD             // its clients in JavaScript and Java, and Halley's in Go
	Faye
)

// number returns the id of a message as a number, or 0. Faye's client counts in base 36.
func (c Client) number(id string) int64 {
	base := 10
	if c == Faye {
		base = 36
	}
	n, err := strconv.ParseInt(id, base, 64)
	if err != nil {
		return 0
	}
	return n
}

// Connect describes a /meta/connect as its client has sent it.
type Connect struct {
	ID string
	// IsPoll says that it came over HTTP.
	IsPoll bool
	// AsksForNoHold says that it asks for a reply at once, and IsAlone that it is the only message of its request.
	AsksForNoHold, IsAlone bool
	// IsResent says that it is a stopping balancer's copy of the last poll, which tells nothing about the client.
	IsResent bool
	// Interval is the pause that the last reply has advised.
	Interval time.Duration
}

// IsUrgent reports whether the client asks for a reply at once, and not because other messages share its request.
func (c Connect) IsUrgent() bool { return c.AsksForNoHold && c.IsAlone }

// poll is what is remembered of the last connect. It is zero if that came over a WebSocket.
type poll struct {
	id          int64     // 0 if it is no number
	letsWait    bool      // this poll or an earlier one has let the comet hold it
	respondedAt time.Time // when its response left, if that had messages to lose
}

// after returns what is remembered once c has come.
func (p poll) after(client Client, c Connect) poll {
	if !c.IsPoll {
		return poll{}
	}
	return poll{id: client.number(c.ID), letsWait: p.letsWait || !c.AsksForNoHold}
}

// verdict says what c means for the messages before it.
func (p poll) verdict(client Client, c Connect, stop time.Time) event {
	if p.respondedAt.IsZero() {
		return eventConnected
	}
	id := client.number(c.ID)
	if !p.isRetry(client, id, c) {
		return eventConnected
	}
	// If an id is missing, the failure may have hit the confirming connect instead. A stopping balancer refuses those.
	isNearStop := p.respondedAt.After(stop.Add(-stopWindow)) && p.respondedAt.Before(stop.Add(lastPollsTime))
	if id > p.id+1 && isNearStop {
		return eventConnected
	}
	return eventFailed
}

// isRetry reports whether a client sends c because a poll has failed.
func (p poll) isRetry(client Client, id int64, c Connect) bool {
	isRepeated := id != 0 && id == p.id
	stopsWaiting := c.IsUrgent() && p.letsWait
	switch client {
	case Faye:
		return isRepeated
	case CometD:
		// A page that is reloaded in the middle of a poll stops waiting too, and begins its ids again.
		return stopsWaiting || (isRepeated && !c.IsUrgent())
	}
	// Other programs also ask for a reply at once to collect what is left, but they do not pause first.
	hasPaused := time.Since(p.respondedAt) >= c.Interval+minRetryPause
	return stopsWaiting && hasPaused && p.id != 0 && id > p.id
}
