//go:build e2e && full

package released

import (
	"crypto/sha512"
	"encoding/base64"
	"fmt"
	"slices"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Comets of two versions link on loopback without any key. Nobody can do the same through a balancer of either version.
func TestMixedClusterWithoutKeys(t *testing.T) {
	t.Parallel()
	c := cloud.New(t)
	old := launchWithEnv(t, nil, lastRelease().programs(t), "comet", "serve", append(gossip(t, c, "old"), patientSessions...)...)
	comet := launchWithEnv(t, nil, current(t), "comet", "serve", append(gossip(t, c, "new"), patientSessions...)...)
	awaitLinks(t, map[string]*wire.Client{"old": subscribe(t, old, old, chatChannel), "new": subscribe(t, comet, comet, chatChannel)})

	origin := "http://" + comet.listen
	bare := launch(t, c, current(t), "balancer", "serve", slices.Concat([]string{"--comets", origin, "--forward-headers="}, patientChecks)...)
	bare.awaitHealthy(t, 1)
	checkBuiltInSecret(t, comet, bare, false)
	checkBuiltInSecret(t, comet, launchInFrontOf(t, lastRelease().programs(t), origin), false)
	checkBuiltInSecret(t, comet, comet, true)
}

// checkBuiltInSecret asks a comet for a link through front, over both transports.
func checkBuiltInSecret(t *testing.T, comet, front *server, wantAccepted bool) {
	t.Helper()
	digest := sha512.Sum512([]byte("loopback"))
	handshake := fmt.Sprintf(`[{"id":"1","channel":"/meta/handshake","ext":{"org.cometd.oort":`+
		`{"oortId":"stranger","oortURL":"http://%s/cometd","cometURL":%q,"oortSecret":%q}}}]`,
		testenv.Addr(t), comet.url(), base64.StdEncoding.EncodeToString(digest[:]))
	response, err := wire.New(t, front.url()).Post(t.Context(), handshake)
	must(t, err)
	overHTTP, err := wire.By(response.Messages, "1")
	must(t, err)
	socket := wire.MustOpen(t, front.url(), "")
	defer socket.Close()
	overSocket, _, err := socket.Ask(handshake, "1", proc.Patience)
	must(t, err)
	if overHTTP.Successful != wantAccepted || overSocket.Successful != wantAccepted {
		t.Errorf("at %s, accepted is %v over HTTP and %v over WebSocket, want %v", front.Name, overHTTP.Successful, overSocket.Successful, wantAccepted)
	}
}
