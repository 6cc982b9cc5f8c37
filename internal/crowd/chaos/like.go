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
	handshake step = iota // make a new session
	connect               // continue the existing session
	never                 // it stays away for good
)

func (s step) String() string { return [...]string{"handshake", "connect", "never"}[s] }

// trouble is why a client cannot go on.
type trouble struct {
	step step // the step that failed: handshake or connect
	// told says that the server answered, and refused. Otherwise there was no answer.
	told bool
	// reconnect is the advice of that answer, if it had one.
	reconnect bayeux.Reconnect
	why       string
	cause     error // nil if there is no more to it than why
	// wrong says that no Bayeux server is at the URL: another try will not find one.
	wrong bool
}

func (t *trouble) Error() string { return t.why }

// pauses is a client's memory of what went wrong.
type pauses struct {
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

// patience returns how long to wait for an answer that the server may hold for up to held. timeout comes
// from the last advice.
func (l Like) patience(held, timeout time.Duration) time.Duration {
	if l == LikeFaye {
		return timeout * 6 / 5
	}
	return held + networkDelay
}

// next decides what a client does after trouble, and after which pause beyond the interval that
// the server advises.
func (l Like) next(p *pauses, t *trouble, a crowd.Advice, now time.Duration) (step, time.Duration) {
	if t.told && t.action(a) == bayeux.ReconnectNone {
		return never, 0
	}
	if l == LikeFaye {
		return nextFaye(t)
	}
	if t.step == handshake {
		return l.nextHandshake(p, t, a)
	}
	if p.since == 0 {
		p.since = now
	}
	if !t.told || t.action(a) != bayeux.ReconnectHandshake {
		l.grow(p)
		// After so long the server has forgotten the session.
		if a.MaxInterval <= 0 || now-p.since+p.backoff <= a.Timeout+a.Interval+a.MaxInterval {
			return connect, p.backoff
		}
	}
	p.backoff = 0
	return handshake, 0
}

// nextHandshake is for CometD's clients, which retry the first refused handshake without a pause.
func (l Like) nextHandshake(p *pauses, t *trouble, a crowd.Advice) (step, time.Duration) {
	wait := p.backoff
	l.grow(p)
	if !t.told || t.action(a) != bayeux.ReconnectRetry {
		return handshake, wait
	}
	// There is no session with which a connect could be tried again. The Java client then schedules nothing;
	// the one in JavaScript connects without one, and is told to handshake.
	if l == LikeJava {
		return never, 0
	}
	return connect, wait
}

func nextFaye(t *trouble) (step, time.Duration) {
	switch {
	case !t.told:
		return t.step, retryFaye
	case t.reconnect == bayeux.ReconnectHandshake:
		return handshake, 0
	case t.step == handshake:
		return handshake, retryFaye
	}
	return connect, 0
}

// action is what the server wants: the advice of this answer, or else the last one.
func (t *trouble) action(a crowd.Advice) bayeux.Reconnect {
	if t.reconnect != "" {
		return t.reconnect
	}
	return a.Reconnect
}

func (l Like) grow(p *pauses) {
	most := maxBackoffJavaScript
	if l == LikeJava {
		most = maxBackoffJava
	}
	p.backoff = min(p.backoff+backoffStep, most)
}
