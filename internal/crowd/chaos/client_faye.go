package chaos

import (
	"time"

	"github.com/halleycomet/halley/internal/crowd"
)

// After a failure, CometD's clients stay with their transport, and ask for an immediate reply to their connect. Faye's client
// asks for that only when it begins a session, which it does over HTTP. Otherwise it repeats its connect unchanged. The
// difference decides what is lost: Faye's server with Redis drops a session's queue if it has to reply at once.

// sendsLikeFaye reports whether the client sends the requests of Faye's client after a failure. A publisher does not. It
// receives no messages, so only an immediate reply can tell it that it may publish again.
func (c *client) sendsLikeFaye() bool {
	return c.behaviour().Like == LikeFaye && c.publisher == nil
}

// transportFor returns the transport over which the client takes its next step.
func (c *client) transportFor(next step) crowd.Transport {
	replacesSession := next == stepHandshake && c.everConnected
	if replacesSession && c.sendsLikeFaye() {
		return crowd.LongPolling
	}
	return c.behaviour().Transport
}

// repeatConnect repeats a connect that the server may hold, and waits for a message or the reply. That wait is no outage,
// so the client counts as back since it sent the connect, unless messages were overdue meanwhile.
func (c *client) repeatConnect() *failure {
	sent := c.run.now()
	isStillHeld, err := c.RepeatHeldConnect(c.ctx)
	c.isStillHeld = isStillHeld
	failed := c.failureOf(stepConnect, err)
	wasAccepted := failed == nil || c.wasHeldUntilNextFault(sent, failed)
	if c.away && wasAccepted && c.countOwedSince(sent) == 0 {
		c.markConnected(sent)
	}
	return failed
}

// wasHeldUntilNextFault reports whether a later fault has ended a connect, which the server had had time to refuse. In a
// quiet room, the two faults would otherwise seem to be one long outage.
func (c *client) wasHeldUntilNextFault(sent time.Duration, failed *failure) bool {
	latestFault := c.run.tally.windowAt(c.run.now())
	wasEnded := failed.why != noAnswerInTime && c.ctx.Err() == nil
	return wasEnded && latestFault.at > sent+c.run.cfg.Late
}
