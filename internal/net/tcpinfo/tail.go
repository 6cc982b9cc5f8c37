package tcpinfo

import (
	"crypto/tls"
	"math"
	"net"
	"strings"
)

// Tail measures what was written to a connection after the last byte that matters. The kernel tells only how many bytes
// are unacknowledged. If those fit into the tail, all that matters has arrived. Keeping it costs no system call.
type Tail struct {
	size     int32 // as the kernel counts it; it stops at the maximum
	overhead uint8 // what TLS adds to a write
}

// NewTail returns an empty tail for a connection, whose TLS handshake must be complete if it has one.
func NewTail(conn net.Conn) Tail {
	secured, ok := conn.(interface{ ConnectionState() tls.ConnectionState })
	if !ok {
		return Tail{}
	}
	return Tail{overhead: recordOverhead(secured.ConnectionState())}
}

// recordOverhead returns the least that TLS adds to a record. A tail that is too short can only report a loss in vain,
// whereas one that is too long could hide a loss.
func recordOverhead(state tls.ConnectionState) uint8 {
	const header, tag, contentType, nonce = 5, 16, 1, 8
	switch {
	case state.Version >= tls.VersionTLS13:
		return header + contentType + tag
	case strings.Contains(tls.CipherSuiteName(state.CipherSuite), "CHACHA20"):
		return header + tag
	}
	return header + nonce + tag
}

// Add notes a write of n bytes.
func (t *Tail) Add(n int) {
	if n > 0 {
		t.size = int32(min(int64(t.size)+int64(n)+int64(t.overhead), math.MaxInt32))
	}
}

// Restart notes that the last write had bytes that matter, and n others after them.
func (t *Tail) Restart(n int) { t.size = int32(n) }

// Covers reports whether so many unacknowledged bytes all belong to the tail, or to the end of the stream: the FIN, and
// the alert with which TLS closes.
func (t *Tail) Covers(unacknowledged int) bool {
	const fin, alert = 1, 2
	end := fin
	if t.overhead > 0 {
		end += alert + int(t.overhead)
	}
	return unacknowledged-end <= int(t.size)
}
