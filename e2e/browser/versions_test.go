//go:build e2e && full

package browser

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
)

// Only callback-polling needs a browser. The other transports of these versions are tested in e2e/node.
func TestMatrixOfOlderVersions(t *testing.T) {
	var clients []peer.Options
	for _, project := range peer.OlderJavaScript {
		clients = append(clients, peer.Options{Project: project, Transport: peer.CallbackPolling})
	}
	runMatrix(t, clients)
}

func TestReloadOfTheOldestVersion(t *testing.T) { peer.Repeat(t, "node5", TestReload) }
