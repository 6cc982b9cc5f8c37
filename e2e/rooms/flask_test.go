//go:build e2e && linux

package rooms

import (
	"encoding/base64"
	"encoding/json"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// Unlike that of the example, Flask's cookie stays valid after a logout. What the users do and must see is in
// testdata/clients/browser/rooms/flask.mjs.
func TestLoginsWithFlask(t *testing.T) {
	proc.Repeats(t, "the tests of logouts in comet/node")
	peer.Need(t, "browser")
	peer.Need(t, "flask")
	peer.Need(t, "node9")
	proc.Program(t, "comet")
	proc.Program(t, "balancer")
	c, authority := cloud.New(t), tlstest.New(t)
	t.Setenv("SSL_CERT_FILE", authority.File) // for the comets; nothing can be downloaded from here on
	c.APIToken, c.BackendSecret = apiToken, "whsec_"+base64.StdEncoding.EncodeToString([]byte(secret))
	cert, key := authority.Pair(t, t.TempDir(), time.Now().Add(time.Hour))
	port, secure := testenv.Port(t), testenv.Addr(t)
	origin := "https://127.0.0.1:" + port

	flags := []string{"--origins", origin, "--anonymous", "--backend-url", origin + "/halley", "--backend-cookie", "session"}
	a, b := c.Comet("a", flags...), c.Comet("b", flags...)
	front := c.Balancer("front", "--origins", origin, "--tls-listen", secure, "--tls-cert", cert, "--tls-key", key)
	front.Covers(a, b)
	api := "http://" + front.Listen + "/halley/v1"
	peer.StartFlask(t, port, cert, key, api, []string{"HALLEY_API_TOKEN=" + c.APIToken, "HALLEY_BACKEND_SECRET=" + c.BackendSecret})

	setup, err := json.Marshal(map[string]any{
		"origin": origin, "cometd": "https://" + secure + cloud.Path, "api": api, "token": apiToken,
		"pids": map[string]int{a.URL(): a.PID(), b.URL(): b.PID()}, "flags": peer.Trusting(t, cert),
	})
	if err != nil {
		t.Fatal(err)
	}
	if status := peer.UseFlask(t, func(step string) { t.Log(step) }, string(setup)).Wait(10 * proc.Patience); status != 0 {
		t.Errorf("the browser's script has failed with status %d", status)
	}
}
