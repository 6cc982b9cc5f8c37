package balancer

import "github.com/halleycomet/halley/internal/net/tcpinfo"

// maxUnsent is how much of an application's long response may wait in the kernel for a client that is behind. Without a limit, the
// kernel takes up to 4 MiB, and asks for more only when a third of that has left. A steady, slow reader would look stalled meanwhile.
const maxUnsent = 256 << 10

// unsentLimit applies maxUnsent to a client's socket during one response.
type unsentLimit struct {
	client tcpinfo.Socket
	isSet  bool
}

// noteLength is called before a part is written, with the length of the response up to the end of that part.
func (u *unsentLimit) noteLength(length int64) {
	if !u.isSet && length > maxUnsent {
		u.isSet = true
		tcpinfo.LimitUnsent(u.client, maxUnsent)
	}
}

// lift is called when the response has ended, because the connection may go on with Bayeux or as a WebSocket.
func (u *unsentLimit) lift() {
	if u.isSet {
		u.isSet = false
		tcpinfo.LimitUnsent(u.client, 0)
	}
}
