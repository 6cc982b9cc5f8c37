package comet

import (
	"time"

	"github.com/halleycomet/halley/internal/net/netpoll"
)

// resetInterval is how long a connection that was found intact is not checked again. The process may freeze at any
// point, even between two messages of one request, and a balancer takes longer than this to give it up.
const resetInterval = 100 * time.Millisecond

// clientReset reports whether the client has reset the connection, abandoning this request's publishes. A balancer
// does that when it moves the client, so they would arrive after those of the client's next session.
func (x *exchange) clientReset() bool {
	if x.conn == nil {
		return false
	}
	intact := &x.intact
	if x.sock != nil && !x.sock.hungUp() {
		intact = &x.sock.intact // saves a system call for most frames of a busy socket
	}
	if time.Since(*intact) < resetInterval {
		return false
	}
	now := time.Now()
	if netpoll.WasReset(x.conn) {
		return true
	}
	*intact = now
	return false
}

// hungUp reports whether the poller has seen the client hang up.
func (k *socket) hungUp() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.peerClosed
}
