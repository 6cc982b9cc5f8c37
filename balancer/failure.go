package balancer

import (
	"time"

	"github.com/halleycomet/halley/balancer/internal/upstream"
)

// idempotency is what sending a request twice would do.
type idempotency uint8

const (
	// idempotent: nothing that the client would notice. /meta/connect, subscribe,
	// unsubscribe and disconnect say what shall be, not what to do; of two handshakes
	// the session of the first is swept.
	idempotent idempotency = iota
	// notIdempotent: a publish, a message to a service, any other request that is not safe by
	// its HTTP method, and a body that was passed on as it came.
	notIdempotent
)

// verdict is what follows from a failure.
type verdict uint8

const (
	// again: send it to the same comet on a new connection.
	again verdict = iota
	// elsewhere: the comet is down, or as good as; ask route again.
	elsewhere
	// unsure: answer that it is not known what became of it.
	unsure
	// later: answer that the client shall come back later.
	later
	// moveOn: answer that the client shall go on by another connection.
	moveOn
	// aside: another comet takes the handshake.
	aside
	// denied: none does.
	denied
	// moved: answer that the session has ended, to be begun elsewhere.
	moved
	// hangUp: there is nobody left to answer.
	hangUp
)

// maxAgain is how often a request is sent to one comet again after the comet took it
// and broke the connection. A comet that does so each time is not to be pestered.
const maxAgain = 2

// failed is a request to which a comet gave no answer, with all on which it depends what follows.
type failed struct {
	stage       upstream.Stage
	idempotency idempotency
	spent       bool // a part of its body was passed on as it came: it cannot be sent again
	called      bool // the balancer stops, and the comet was asked for what waits
	resent      int  // how often it was sent again after the comet took it

	dialing time.Duration // for how long its dials have been failing
	redial  time.Duration // for how long that is tried

	// Asked only when it matters.
	keepsSessions func() bool // whether a comet that cannot be dialled keeps its sessions; otherwise it is down from now on
	another       func() bool // whether another comet takes the request instead, which is a handshake
}

// verdict is the whole of the rules for what follows when a comet gave no answer.
func (f *failed) verdict() verdict {
	repeats := f.idempotency == idempotent && !f.spent
	switch f.stage {
	case upstream.Refused, upstream.QueueDown, upstream.UnknownSession:
		return elsewhere // it got nothing, and has no such session
	case upstream.DialTimeout, upstream.Unreachable:
		// It proves nothing yet: sessions live through short blips.
		switch {
		case f.dialing < f.redial:
			return again
		case f.keepsSessions():
			return f.insteadOr(later)
		}
		return elsewhere
	case upstream.TLSTimeout:
		// It may only stand still, which is for the checks to find out.
		if f.dialing < f.redial {
			return again
		}
		return f.insteadOr(later)
	case upstream.Full, upstream.QueueFull, upstream.QueueTimeout:
		return later
	case upstream.Aside:
		return f.insteadOr(denied)
	case upstream.Unsent:
		if !f.spent && f.resent < maxAgain {
			return again
		}
	case upstream.Sent, upstream.Answering:
		if repeats && f.resent < maxAgain {
			return again
		}
	case upstream.Down:
		if repeats {
			return elsewhere
		}
	case upstream.Released:
		return moveOn
	case upstream.Kept:
		if repeats {
			return again
		}
		return moveOn
	case upstream.Drained:
		if repeats {
			return again
		}
		return moved
	case upstream.ClientBroke, upstream.ClientGone:
		return hangUp
	case upstream.Timeout:
		// It has the request, and may yet act on it.
	}
	if f.called {
		return moveOn
	}
	return f.insteadOr(unsure)
}

// insteadOr is the verdict where another comet may take a handshake.
func (f *failed) insteadOr(v verdict) verdict {
	if f.another() {
		return aside
	}
	return v
}
