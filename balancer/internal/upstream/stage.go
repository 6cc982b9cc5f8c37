package upstream

import (
	"fmt"

	"github.com/halleycomet/halley/internal/web/movewire"
)

// Stage is how far a request to a comet came before it failed. What may be done
// next depends on it (see failedAttempt.verdict).
type Stage uint8

const (
	// Refused: the dial was refused; the process is gone.
	Refused Stage = iota
	// DialTimeout: the dial hung.
	DialTimeout
	// Unreachable: the dial failed otherwise (no route, no such host).
	Unreachable
	// TLSTimeout: the comet's machine took the connection, and the comet did not shake hands over TLS in time.
	TLSTimeout
	// Shortage: nothing was sent, because this machine lacks ports, descriptors or buffers.
	Shortage
	// Full: a new session would take the connections that existing ones need.
	Full
	// Diverted: the comet is at a limit, or denied a handshake because it leaves, and
	// another takes the handshake.
	Diverted
	// QueueFull: the comet is at a limit, and its queue is full.
	QueueFull
	// QueueTimeout: the request timed out in the comet's queue.
	QueueTimeout
	// QueueDown: it went down while the request queued for it, or was dialling it.
	QueueDown
	// Unsent: the connection broke, and it is certain that the comet has read no
	// byte of the request.
	Unsent
	// Sent: the connection broke after bytes were sent. The comet may have acted
	// on them.
	Sent
	// Answering: the connection broke within the answer, before any of it was
	// passed on.
	Answering
	// Timeout: no answer came in time.
	Timeout
	// Down: the comet went down while its answer was awaited.
	Down
	// PollEnded: a stop or a drain has ended a held poll, or a stop has kept it from being sent.
	PollEnded
	// StillHeld: the balancer has half-closed a poll, but the comet still holds it.
	StillHeld
	// ClientBroke: the client broke off within its own request.
	ClientBroke
	// ClientGone: the client hung up while its answer was awaited.
	ClientGone
	// Drained: a held poll was interrupted at the end of its comet's drain time.
	Drained
	// UnknownSession: a comet that was only guessed from the request's address has responded in a way
	// that shows that the session may be elsewhere.
	UnknownSession
	// Misdirected: the comet has not processed the request, because its session is moving or has moved.
	Misdirected

	NumStages = int(Misdirected) + 1
)

// stageNames are the metric labels.
var stageNames = [NumStages]string{
	Refused:        "refused",
	DialTimeout:    "dial_timeout",
	Unreachable:    "unreachable",
	TLSTimeout:     "tls_timeout",
	Shortage:       "shortage",
	Full:           "full",
	Diverted:       "aside",
	QueueFull:      "queue_full",
	QueueTimeout:   "queue_timeout",
	QueueDown:      "queue_down",
	Unsent:         "unsent",
	Sent:           "sent",
	Answering:      "answering",
	Timeout:        "timeout",
	Down:           "down",
	PollEnded:      "released",
	StillHeld:      "kept",
	ClientBroke:    "client",
	ClientGone:     "gone",
	Drained:        "turn",
	UnknownSession: "stranger",
	Misdirected:    "moved",
}

func (s Stage) String() string {
	if int(s) < NumStages {
		return stageNames[s]
	}
	return fmt.Sprintf("stage(%d)", uint8(s))
}

// needsReset reports whether the client is told that its request is lost although the comet may only be
// stalled and still have it. The request is then withdrawn with a reset, so that a Halley comet no longer
// publishes it.
func (s Stage) needsReset() bool { return s == Down || s == Timeout }

// IsRetryableDial reports whether the dial failed in a way that is worth retrying.
func (s Stage) IsRetryableDial() bool {
	return s == DialTimeout || s == Unreachable || s == TLSTimeout
}

// Failure is why a request got no answer.
type Failure struct {
	Stage  Stage
	Err    error
	Reused bool // the connection had served before
	// HeldConn is the connection on which the comet still holds the poll, if Stage is StillHeld.
	HeldConn *Conn
	// Absence is what the comet has said of the session, if Stage is Misdirected.
	Absence movewire.Absence
}

func (f *Failure) Error() string { return f.Stage.String() + ": " + f.Err.Error() }
func (f *Failure) Unwrap() error { return f.Err }
