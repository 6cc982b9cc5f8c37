//go:build e2e

package released

import (
	"crypto/tls"
	"encoding/base64"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// A balancer uses the file of TLS ticket keys that a release generated, and leaves it as it is. A ticket expires
// within a week, so it cannot be a fixture: a plain TLS server with the same keys issues one.
func TestTicketKeys(t *testing.T) {
	t.Parallel()
	forEachRelease(t, firstWithTicketKeys, func(t *testing.T, r release) {
		want, err := os.ReadFile(r.fixture(t, "ticket-keys", func(path string) { launchWithTickets(t, r.programs(t), path).stop(t) }))
		must(t, err)
		file := filepath.Join(t.TempDir(), "ticket-keys")
		must(t, os.WriteFile(file, want, 0o600))
		balancer := launchWithTickets(t, current(t), file)

		issuer := httptest.NewUnstartedServer(http.NotFoundHandler())
		issuer.TLS = new(tls.Config)
		issuer.TLS.SetSessionTicketKeys(parseTicketKeys(t, string(want)))
		issuer.StartTLS()
		defer issuer.Close()

		client := &tls.Config{ServerName: "localhost", InsecureSkipVerify: true, ClientSessionCache: tls.NewLRUClientSessionCache(1)}
		connectTLS(t, client, issuer.Listener.Addr().String())
		if !connectTLS(t, client, balancer.listen).DidResume {
			t.Error("got a full TLS handshake, want a session that is resumed with the release's key")
		}
		got, err := os.ReadFile(file)
		must(t, err)
		if string(got) != string(want) {
			t.Errorf("the file of keys has changed: got %q, want %q", got, want)
		}
	})
}

func launchWithTickets(t *testing.T, p programs, file string) *server {
	t.Helper()
	cert, key := tlstest.New(t).Pair(t, t.TempDir(), time.Now().Add(time.Hour))
	return launch(t, cloud.New(t), p, "balancer", "serve",
		"--comets", startApplication(t, "a"), "--tls-cert", cert, "--tls-key", key, "--tls-ticket-keys", file)
}

func parseTicketKeys(t *testing.T, text string) [][32]byte {
	t.Helper()
	var keys [][32]byte
	for line := range strings.Lines(text) {
		if isComment(line) {
			continue
		}
		key, err := base64.StdEncoding.DecodeString(strings.TrimSpace(line))
		must(t, err)
		keys = append(keys, [32]byte(key))
	}
	return keys
}

// connectTLS makes a request, because TLS 1.3 sends its tickets only after the handshake.
func connectTLS(t *testing.T, config *tls.Config, addr string) *tls.ConnectionState {
	t.Helper()
	client := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	res, err := client.Get("https://" + addr)
	must(t, err)
	defer res.Body.Close()
	io.Copy(io.Discard, res.Body)
	return res.TLS
}
