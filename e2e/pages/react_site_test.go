//go:build e2e

package pages

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

const (
	tokenLife   = 3 * time.Second
	tokenSecret = "the key with which the backend signs"
)

// reactSite is a React application under Vite, with a backend that makes tokens, and a cloud behind a network that can fail.
type reactSite struct {
	t         *testing.T
	origin    string
	trust     []string // Chromium's flags
	api       string
	comets    []*cloud.Comet
	network   *cut.Proxy
	browser   *browser
	tokens    atomic.Int64 // how many the page has fetched
	published int
}

func newReactSite(t *testing.T) *reactSite {
	t.Helper()
	peer.Need(t, "browser")
	guide, c := open(t, "application.md", "27"), cloud.New(t)
	_, c.APIToken, _ = strings.Cut(apiToken, "=")
	cert, key := tlstest.New(t).Pair(t, t.TempDir(), time.Now().Add(time.Hour))
	port, secure, store := testenv.Port(t), testenv.Addr(t), testenv.Addr(t)
	r := &reactSite{t: t, origin: "https://127.0.0.1:" + port, trust: peer.Trusting(t, cert), network: cut.New(t, secure)}

	app := buildApp(guide, "https://"+r.network.Addr())
	backend := httptest.NewServer(http.HandlerFunc(r.serveToken))
	t.Cleanup(backend.Close)
	vite := proc.Start(t, proc.Spec{
		Name: "vite", Path: filepath.Join(app, "../node_modules/.bin/vite"), Dir: app,
		Args: []string{"--host", "127.0.0.1", "--port", port, "--strictPort"},
		Env:  []string{"CERTIFICATE=" + cert, "KEY=" + key, "BACKEND=" + backend.URL},
	})

	proc.Start(t, proc.Spec{
		Name: "store", Path: proc.Program(t, "comet"), Env: c.Env(), Args: []string{"store", "--listen", store, "--store-dir", t.TempDir()},
	})
	files := guide.blocks("## Start a comet")
	c.File("secret.txt", tokenSecret)
	c.File("rules.yaml", files[1])
	flags := []string{
		"--config", c.File("comet.yaml", files[0]), "--origins", r.origin, "--jwt-leeway", "0s", "--store", "nats://" + store,
		"--anonymous", // for the handshake by which c.Balancer sees that it is ready
	}
	r.comets = []*cloud.Comet{c.Comet("a", flags...), c.Comet("b", flags...)}
	front := c.Balancer("front", "--origins", r.origin, "--tls-listen", secure, "--tls-cert", cert, "--tls-key", key)
	r.api = "http://" + front.Listen + "/halley/v1/"
	proc.Until(t, proc.Patience, "Vite and the comets are ready", func() error {
		if !strings.Contains(vite.Log(), "ready in") {
			return errors.New("not Vite")
		}
		if slices.ContainsFunc(r.comets, func(m *cloud.Comet) bool { return !strings.Contains(m.Log(), "store reached") }) {
			return errors.New("a comet lacks the store")
		}
		return nil
	})
	return r
}

// buildApp puts the manual's hook into the application, installs the client as its page says, checks the types, and
// returns the folder. React and the tools are found in the folder above.
func buildApp(guide *page, url string) string {
	t := guide.tb
	t.Helper()
	react, above := peer.React(t), guide.dir
	guide.dir = filepath.Join(above, "app")
	install := open(t, "reference/client.md", "").blocks("## Install")[0]
	_, hook, _ := strings.Cut(strings.TrimSpace(open(t, "reference/frameworks.md", "").blocks("## A hook for React")[0]), "\n")
	if lines := strings.Count(hook, "\n") + 1; lines > 30 {
		t.Errorf("useRoom.ts has %d lines", lines)
	}
	root, err := proc.Root()
	err = errors.Join(err,
		os.Symlink(filepath.Join(react, "node_modules"), filepath.Join(above, "node_modules")),
		os.CopyFS(guide.dir, os.DirFS(filepath.Join(react, "app"))),
		os.WriteFile(filepath.Join(guide.dir, "useRoom.ts"), []byte(strings.ReplaceAll(hook, "http://127.0.0.1:8080", url)), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	a := &application{page: guide, env: []string{"npm_config_offline=true"}}
	a.succeeds(strings.ReplaceAll(strings.TrimSpace(install), "/path/to/halley", "'"+root+"'"))
	a.succeeds("../node_modules/.bin/tsc")
	return guide.dir
}

func (r *reactSite) serveToken(w http.ResponseWriter, _ *http.Request) {
	encode := base64.RawURLEncoding.EncodeToString
	signed := encode([]byte(`{"alg":"HS256"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":"ann","exp":%d}`, time.Now().Add(tokenLife).Unix()))
	mac := hmac.New(sha256.New, []byte(tokenSecret))
	mac.Write([]byte(signed))
	r.tokens.Add(1)
	w.Header().Set("Cache-Control", "no-store")
	fmt.Fprintf(w, `{"token":"%s.%s"}`, signed, encode(mac.Sum(nil)))
}

// callAPI repeats a request until it succeeds. Its body is also its idempotency key.
func (r *reactSite) callAPI(method, path, body string) (text []byte) {
	r.t.Helper()
	proc.Until(r.t, proc.Patience, "the API answers "+path, func() error {
		request, err := http.NewRequestWithContext(r.t.Context(), method, r.api+path, strings.NewReader(body))
		if err != nil {
			return err
		}
		request.Header.Set("Authorization", "Bearer "+strings.TrimPrefix(apiToken, "HALLEY_API_TOKEN="))
		request.Header.Set("Idempotency-Key", base64.RawURLEncoding.EncodeToString([]byte(path+body)))
		answer, err := (&http.Client{Timeout: proc.Patience}).Do(request)
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		text, err = io.ReadAll(answer.Body)
		if answer.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", answer.Status, text)
		}
		return err
	})
	return text
}

func (r *reactSite) publish() {
	r.t.Helper()
	r.published++
	r.callAPI(http.MethodPost, "publish", fmt.Sprintf(`{"channel":"/rooms/1","data":%d}`, r.published))
}

// killComet kills the comet of Ann's session.
func (r *reactSite) killComet() error {
	sessions := string(r.callAPI(http.MethodGet, "users/ann", ""))
	for _, m := range r.comets {
		if strings.Contains(sessions, m.URL()) && strings.Contains(sessions, "/rooms/1") {
			m.Kill()
			return nil
		}
	}
	return errors.New(sessions)
}
