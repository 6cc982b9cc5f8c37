//go:build e2e

package java

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

func TestConnectToACometDServer(t *testing.T) {
	proc.Repeats(t, "TestConnectLogsInAndGetsBursts")
	peer.TryConnect(t, peer.StartJavaServer(t, 20).URL)
}
