package client

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

// step is what a client does next.
type step int

const (
	stepConnect   step = iota // send /meta/connect
	stepHandshake             // forget the session and handshake
	stepStop                  // end Run
)

// Reason is the reason for the client's next step, as it appears in the log.
type Reason string

const (
	ReasonAnswered      Reason = "answered"       // a successful reply
	ReasonAdvised       Reason = "advised"        // by the advice of an unsuccessful reply
	ReasonUnknown       Reason = "unknown"        // the server does not know the session
	ReasonRefused       Reason = "refused"        // an unsuccessful reply without advice
	ReasonBroken        Reason = "broken"         // the connection broke, or gave no answer in time
	ReasonUnreachable   Reason = "unreachable"    // the connection could not be established
	ReasonDisconnected  Reason = "disconnected"   // the server ended the session
	ReasonNoTransport   Reason = "no_transport"   // client and server have no transport in common
	ReasonBadHandshake  Reason = "bad_handshake"  // successful, but without a clientId
	ReasonSubscribeLost Reason = "subscribe_lost" // see ErrSubscribeLost
)

// decision is the next step, after a pause. Err says what went wrong, nil when
// nothing did.
type decision struct {
	step   step
	delay  time.Duration
	reason Reason
	err    error
}

// LaterDelay is the minimum pause after a close code for which [CloseError.Later] is true.
const LaterDelay = time.Second

// The defaults if the server gives no advice, as in CometD's clients.
const (
	defaultHold     = 60 * time.Second
	defaultInterval = 0
)

// backoff decides pauses.
type backoff struct {
	min, max time.Duration
	// random returns a duration in [0, n).
	random func(n time.Duration) time.Duration
}

func newBackoff(cfg *Config) backoff {
	return backoff{min: cfg.BackoffMin, max: cfg.BackoffMax, random: func(n time.Duration) time.Duration {
		return rand.N(n)
	}}
}

// delayAfter is the pause after the n-th failure in a row; none before the first.
func (b backoff) delayAfter(n int) time.Duration {
	if n <= 0 {
		return 0
	}
	d := b.min
	for ; n > 1 && d < b.max; n-- {
		d *= 2
	}
	d = min(d, b.max)
	half := d / 2
	return half + b.random(d-half)
}

// failures counts the failed attempts since the last successful connect.
type failures struct {
	unanswered int // in a row: no Bayeux reply came
	refused    int // a reply came, and was unsuccessful
}

// updatedBy returns the counts updated for the attempt that led to d. Any reply resets unanswered: once a
// server is reachable, the length of its outage should not affect the backoff.
func (f failures) updatedBy(d decision) failures {
	switch {
	case d.reason == ReasonBroken || d.reason == ReasonUnreachable:
		f.unanswered++
	case d.err != nil:
		f = failures{refused: f.refused + 1}
	default:
		f.unanswered = 0
	}
	return f
}

func (b backoff) afterError(s step, err error, before failures) decision {
	if errors.Is(err, ErrServerDisconnect) {
		return decision{step: stepStop, reason: ReasonDisconnected, err: err}
	}
	d := decision{step: s, delay: b.delayAfter(before.unanswered + before.refused + 1), reason: ReasonBroken, err: err}
	var dial *dialError
	if errors.As(err, &dial) {
		d.reason = ReasonUnreachable
	}
	var closed *CloseError
	if errors.As(err, &closed) && closed.Later() && d.delay < LaterDelay {
		d.delay = LaterDelay + b.random(LaterDelay)
	}
	return d
}

// afterHandshake decides what follows a handshake reply (err == nil) or a failed handshake. before
// counts the earlier failures.
func (b backoff) afterHandshake(r *Reply, err error, before failures) decision {
	if err != nil {
		return b.afterError(stepHandshake, err, before)
	}
	advice := adviceOf(r)
	if r.Successful {
		switch {
		case advice.Reconnect == bayeux.ReconnectNone:
			return decision{step: stepStop, reason: ReasonAdvised, err: ErrAdvisedNone}
		case r.ClientID == "":
			err := fmt.Errorf("%w: handshake reply without clientId", ErrProtocol)
			return decision{stepHandshake, b.delayAfter(before.refused + 1), ReasonBadHandshake, err}
		}
		return decision{step: stepConnect, reason: ReasonAnswered}
	}
	if advice.Reconnect == bayeux.ReconnectNone {
		return decision{step: stepStop, reason: ReasonAdvised, err: fmt.Errorf("%w: %w", ErrAdvisedNone, r.Err())}
	}
	reason := ReasonRefused
	if r.Advice != "" {
		reason = ReasonAdvised
	}
	return decision{stepHandshake, advice.Interval + b.delayAfter(before.refused+1), reason, r.Err()}
}

// afterConnect decides what follows a connect reply or its failure.
func (b backoff) afterConnect(r *Reply, err error, before failures) decision {
	if err != nil {
		return b.afterError(stepConnect, err, before)
	}
	advice := adviceOf(r)
	if r.Successful {
		if advice.Reconnect == bayeux.ReconnectNone {
			// The server sends this reply when it has ended the session.
			return decision{step: stepStop, reason: ReasonDisconnected, err: ErrServerDisconnect}
		}
		return decision{step: stepConnect, delay: advice.Interval, reason: ReasonAnswered}
	}
	switch unknown := strings.HasPrefix(r.Error, "402:"); {
	case advice.Reconnect == bayeux.ReconnectNone:
		return decision{step: stepStop, reason: ReasonAdvised, err: fmt.Errorf("%w: %w", ErrAdvisedNone, r.Err())}
	case advice.Reconnect == bayeux.ReconnectHandshake, unknown && advice.Reconnect == "":
		// The server sets the pace with the advised interval. Back off only if the last session never
		// had a successful connect.
		reason := ReasonAdvised
		if unknown {
			reason = ReasonUnknown
		}
		return decision{stepHandshake, advice.Interval + b.delayAfter(before.refused), reason, r.Err()}
	case r.Advice != "":
		return decision{stepConnect, advice.Interval + b.delayAfter(before.refused+1), ReasonAdvised, r.Err()}
	}
	return decision{stepConnect, b.delayAfter(before.refused + 1), ReasonRefused, r.Err()}
}

// adviceOf reads the advice of a reply, with the defaults for what it leaves out.
func adviceOf(r *Reply) bayeux.Advice {
	a, _ := bayeux.ParseAdvice(r.Advice)
	if a.Interval < 0 {
		a.Interval = defaultInterval
	}
	if a.Timeout < 0 {
		a.Timeout = defaultHold
	}
	return a
}

// fallback says which transport to use after a WebSocket failed to open.
type fallback int

const (
	fallbackNone    fallback = iota // try the same again
	fallbackOnce                    // another transport for this handshake
	fallbackForGood                 // another transport for good
)

// fallbackAfterDial chooses the fallback. CometD's clients abandon WebSocket for good if the first attempt
// fails. Here only an outright refusal does that, because an unreachable server or a gateway without a
// backend says nothing about WebSocket support. Once a WebSocket has opened, there is no fallback, as
// with CometD's stickyReconnect.
func fallbackAfterDial(err error, openedBefore bool) fallback {
	var dial *dialError
	if openedBefore || !errors.As(err, &dial) || !dial.reached {
		return fallbackNone
	}
	if IsCertificateError(err) {
		return fallbackNone // long-polling would meet the same certificate
	}
	var status *StatusError
	if errors.As(err, &status) {
		switch status.Status {
		case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		default:
			return fallbackForGood
		}
	}
	return fallbackOnce
}
