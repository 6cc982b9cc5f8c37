//go:build bounds && full

package balancer

import (
	"testing"
	"time"
)

// A client whose comet is lost has detachedTimeout to handshake, and no longer.
func TestWebSocketNeverHandshakesBound(t *testing.T) {
	s := scriptSocket(t, quickConfig(), "")
	began := time.Now()
	s.killComet()
	s.client.SetReadDeadline(began.Add(2 * detachedTimeout))
	if _, err := s.received.Peek(1); err != nil || time.Since(began) < detachedTimeout-time.Second {
		t.Fatalf("the wait ended after %v: %v", time.Since(began), err)
	}
	s.expectFrame("close 1012")
}
