package eventloop

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

// onceResetConn reports a reset as the kernel does, which is only to the first write.
type onceResetConn struct {
	net.Conn
	isReported bool
}

func (c *onceResetConn) Write([]byte) (int, error) {
	if c.isReported {
		return 0, syscall.EPIPE
	}
	c.isReported = true
	return 0, syscall.ECONNRESET
}

// The writer would take EPIPE for an orderly close, after which its request may be sent again.
func TestTLSWriteLearnsOfAResetThatAFlushHasMet(t *testing.T) {
	t.Parallel()
	transport := &tlsTransport{Conn: new(onceResetConn), unsent: []byte("the rest of a record")}
	transport.translateEvents(Writable)
	if _, err := transport.Write([]byte("more")); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the write fails with %v, want the reset", err)
	}
}
