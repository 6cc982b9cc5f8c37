package chaos

import (
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd"
)

// Like names a client whose pauses and decisions are imitated, with its defaults.
type Like string

// The clients that are known.
const (
	LikeJavaScript Like = "javascript" // CometD's, in browsers and Node
	LikeJava       Like = "java"       // CometD's
	LikeFaye       Like = "faye"
)

// step is what a client does next.
type step int

const (
	stepHandshake step = iota // make a new session
	stepConnect               // continue the existing session
	stepGiveUp                // it stays away for good
)

func (s step) String() string { return [...]string{"handshake", "connect", "never"}[s] }

// failure is why a client cannot go on.
type failure struct {
	step step // the step that failed: handshake or connect
	// refused says that the server answered, and refused. Otherwise there was no answer.
	refused bool
	// reconnect is the advice of that answer, if it had one.
	reconnect bayeux.Reconnect
	why       string
	cause     error // nil if there is no more to it than why
	// wrongURL says that no Bayeux server is at the URL: another try will not find one.
	wrongURL bool
}

func (f *failure) Error() string { return f.why }

// retryState is a client's backoff after consecutive failures.
type retryState struct {
	backoff time.Duration
	since   time.Duration // when the first connect failed; 0: none has
}

// backoffStep is how much CometD's clients lengthen the pause after each failure.
const backoffStep = time.Second

// The longest pauses of CometD's clients.
const (
	maxBackoffJavaScript = time.Minute
	maxBackoffJava       = 30 * time.Second
)

// retryFaye is how long Faye waits before resending an unanswered message.
const retryFaye = 5 * time.Second

// networkDelay is how long CometD's clients wait for an answer, beyond the time for which the server holds it.
const networkDelay = 10 * time.Second

// replyTimeout returns how long to wait for an answer that the server may hold for up to held. timeout comes
// from the last advice.
func (l Like) replyTimeout(held, timeout time.Duration) time.Duration {
	if l == LikeFaye {
		return timeout * 6 / 5
	}
	return held + networkDelay
}

// nextStep returns what a client does after a failure, and how long it waits beyond the server's advised interval.
func (l Like) nextStep(p *retryState, t *failure, a crowd.Advice, now time.Duration) (step, time.Duration) {
	if t.refused && t.advisedAction(a) == bayeux.ReconnectNone {
		return stepGiveUp, 0
	}
	if l == LikeFaye {
		return nextFayeStep(t)
	}
	if t.step == stepHandshake {
		return l.nextHandshake(p, t, a)
	}
	if p.since == 0 {
		p.since = now
	}
	if !t.refused || t.advisedAction(a) != bayeux.ReconnectHandshake {
		l.increaseBackoff(p)
		// After so long the server has forgotten the session.
		if a.MaxInterval <= 0 || now-p.since+p.backoff <= a.Timeout+a.Interval+a.MaxInterval {
			return stepConnect, p.backoff
		}
	}
	p.backoff = 0
	return stepHandshake, 0
}

// nextHandshake is for CometD's clients, which retry the first refused handshake without a pause.
func (l Like) nextHandshake(p *retryState, t *failure, a crowd.Advice) (step, time.Duration) {
	wait := p.backoff
	l.increaseBackoff(p)
	if !t.refused || t.advisedAction(a) != bayeux.ReconnectRetry {
		return stepHandshake, wait
	}
	// There is no session with which a connect could be tried again. The Java client then schedules nothing;
	// the one in JavaScript connects without one, and is told to handshake.
	if l == LikeJava {
		return stepGiveUp, 0
	}
	return stepConnect, wait
}

func nextFayeStep(t *failure) (step, time.Duration) {
	switch {
	case !t.refused:
		return t.step, retryFaye
	case t.reconnect == bayeux.ReconnectHandshake:
		return stepHandshake, 0
	case t.step == stepHandshake:
		return stepHandshake, retryFaye
	}
	return stepConnect, 0
}

// advisedAction is what the server wants: the advice of this answer, or else the last one.
func (f *failure) advisedAction(a crowd.Advice) bayeux.Reconnect {
	if f.reconnect != "" {
		return f.reconnect
	}
	return a.Reconnect
}

func (l Like) increaseBackoff(p *retryState) {
	most := maxBackoffJavaScript
	if l == LikeJava {
		most = maxBackoffJava
	}
	p.backoff = min(p.backoff+backoffStep, most)
}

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
