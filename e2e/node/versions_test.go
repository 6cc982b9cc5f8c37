//go:build e2e && full

package node

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
)

func TestMatrixOfOlderVersions(t *testing.T) {
	for _, project := range peer.OlderJavaScript {
		peer.Repeat(t, project, TestMatrix)
	}
}

func TestOlderVersions(t *testing.T) {
	for _, project := range []string{"node7", "node8"} {
		peer.Repeat(t, project,
			TestChat, TestUnsubscribe, TestBalancerRestart, TestAllCometsDown, TestCometStops, TestKilledBalancer, TestLibrary,
			TestCloudInNetHTTP, TestSettingsChangeUnderClients, TestStandstillOfAComet,
			TestClientsOutlastTheBackend, TestRemovedClientsKeepTheirOtherRooms)
	}
}
