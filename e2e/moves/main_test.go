//go:build e2e

// Package moves tests where a client's WebSocket goes, and that it outlives the comet behind it: the balancer tells the
// client to handshake anew, on the same socket, and gives it another comet. It also tests that sessions continue
// after a planned move. The clients are unmodified, with their
// default options; crowds are played by package chaos.
package moves

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

func TestMain(m *testing.M) { proc.MainWithSlots(m) }
