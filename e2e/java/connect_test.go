//go:build e2e

package java

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
)

func TestConnectToACometDServer(t *testing.T) {
	peer.TryConnect(t, peer.StartJavaServer(t, 20).URL)
}
