//go:build e2e && full

package moves

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
)

// Versions 5 and 7 cannot share a host, because their cookies are those of the process.
func TestOlderVersions(t *testing.T) {
	moveClients(t, hosts{"node5": nil, "node7": nil, "node8": peer.StartHost(t, "node8", "")})
}
