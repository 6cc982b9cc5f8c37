package upstream

import (
	"time"

	"github.com/halleycomet/halley/internal/net/tcpinfo"
)

// The kernel would enlarge a download's receive buffer to many megabytes, which the server fills as soon as the client is behind.
// A near server needs no such buffer to be fast. A distant server does need it, and gets no limit. The limit is never raised, because
// the connection's next client may be one that never reads. It is set before the client is behind, because TCP cannot take back a
// window that it has offered.
const (
	// downloadBuffer is the largest receive buffer that a program gets if net.core.rmem_max has its traditional value.
	downloadBuffer = 416 << 10
	// nearRoundTrip is the longest round trip at which downloadBuffer still carries a gigabit a second.
	nearRoundTrip = 2 * time.Millisecond
)

// LimitReceiveBuffer is called for an application's streamed response. Only the first call on a connection has an effect.
func (c *Conn) LimitReceiveBuffer() {
	if !c.hasCarriedDownload {
		c.hasCarriedDownload = true
		tcpinfo.LimitReceiveBuffer(c.kernelSocket(), downloadBuffer, nearRoundTrip)
	}
}
