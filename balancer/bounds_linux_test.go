//go:build bounds

package balancer

import (
	"testing"
	"time"
)

// A client whose comet is lost has aloneTime to handshake, and no longer.
func TestWebSocketNeverHandshakesBound(t *testing.T) {
	s := scriptSocket(t, quick(), "")
	began := time.Now()
	s.losesComet()
	s.client.SetReadDeadline(began.Add(2 * aloneTime))
	if _, err := s.received.Peek(1); err != nil || time.Since(began) < aloneTime-time.Second {
		t.Fatalf("the wait ended after %v: %v", time.Since(began), err)
	}
	s.gets("close 1012")
}
