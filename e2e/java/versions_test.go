//go:build e2e && full

package java

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
)

func TestOlderVersions(t *testing.T) {
	peer.Repeat(t, "node5", TestBinary)
	peer.Repeat(t, "node7", TestJavaServerJoinsTwoComets)
	peer.Repeat(t, "node8", TestChatWithAJavaServer)
}
