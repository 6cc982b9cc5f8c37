//go:build e2e && full

package resume

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
)

func TestOlderVersions(t *testing.T) {
	for _, project := range peer.OlderJavaScript {
		peer.Repeat(t, project, TestScriptInsideTheLibraries, TestClients, TestFaultsOverTLS, TestPages)
	}
}
