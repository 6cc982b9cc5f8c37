package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/files/tlsfiles"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

const jwtSecret = "0123456789abcdef0123456789abcdef"

func TestToolsShowTokens(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server := lone(t, "--admin", "127.0.0.1:0", "--jwt-secret-file", written(t, "secret", jwtSecret), "--jwt-issuer", "us",
			"--rules-file", written(t, "rules.yaml", "rules: [{channel: '/for/{sub}', allow: [publish, subscribe]}, {channel: '/load/**', allow: [publish, subscribe], who: authenticated}]"))
		token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"iss": "us", "sub": "me", "exp": time.Now().Add(time.Hour).Unix()}).SignedString([]byte(jwtSecret))
		if err != nil {
			t.Fatal(err)
		}
		env := []string{"HALLEY_TOKEN_FILE=" + written(t, "token", token+"\n")}
		for _, transport := range []string{"websocket", "long-polling"} {
			for _, c := range []struct {
				env    []string
				args   []string
				status int
				says   string
			}{
				{env, []string{"pub", "--transport", transport, server.URL, "/for/me", "1"}, 0, ""},
				{env, []string{"pub", "--transport", transport, server.URL, "/for/you", "1"}, 1, "403:denied_by_not_granting:publish_denied"},
				{env, []string{"sub", "--transport", transport, server.URL, "/for/*"}, 1, "comet: /for/*: /meta/subscribe refused: 403:denied_by_not_granting:subscribe_denied"},
				{nil, []string{"pub", "--transport", transport, server.URL, "/for/me", "1"}, 1, "403::handshake_denied; if the server wants a token, set HALLEY_TOKEN"},
				{nil, []string{"sub", "--transport", transport, server.URL, "/for/me"}, 1, "set HALLEY_TOKEN"},
				{[]string{"HALLEY_TOKEN=wrong"}, []string{"sub", "--transport", transport, server.URL, "/for/me"}, 1, "403::handshake_denied\n"},
				{env, []string{"health", server.URL}, 0, ""},
				{nil, []string{"health", server.URL}, 0, ""},
				{[]string{"HALLEY_TOKEN=wrong"}, []string{"health", server.URL}, 1, "403::handshake_denied"},
				{env, append(slices.Clone(shortLoad), "--transport", transport, server.URL), 0, ""},
				{nil, append(slices.Clone(shortLoad), "--transport", transport, server.URL), 1, "403::handshake_denied"},
				{nil, []string{"pub", "--token", token, server.URL, "/for/me", "1"}, 2, "secrets cannot be flags"},
			} {
				got := start(t, c.env, nil, c.args...)
				if status := got.wait(); status != c.status || !strings.Contains(got.stderr.String(), c.says) {
					t.Errorf("%q: status %d, says %s", c.args, status, got.stderr)
				}
				if strings.Contains(got.stderr.String(), token) {
					t.Errorf("%q shows the token", c.args)
				}
			}
		}
		if got, err := strconv.Atoi(server.metric(`halley_comet_access_refused_handshakes_total{reason="missing"}`)); err != nil || got < 6 {
			t.Errorf("%d handshakes without a token were counted", got)
		}
		if strings.Contains(server.stderr.String(), "eyJ") {
			t.Errorf("the log has a token: %s", server.stderr)
		}
	})
}

// A full comet denies a handshake with the same error as one that wants a token.
func TestHealthOfFullComet(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server := lone(t, "--admin", "127.0.0.1:0", "--max-sessions", "1")
		start(t, nil, nil, "sub", server.URL, "/a")
		server.subscribed("/a")
		if got := finish(t, "health", server.URL); got.status != 1 || !strings.Contains(got.stderr.String(), "403::handshake_denied") {
			t.Errorf("status %d, says %s", got.status, got.stderr)
		}
	})
}

// `config --check` finds all mistakes at once, also those in the files that are named,
// each with its setting and its line.
func TestMistakesOfAccess(t *testing.T) {
	rules := written(t, "rules.yaml", "rules:\n  - {channel: news, allow: [read], who: anyone}\n")
	path := written(t, "comet.yaml", strings.Join([]string{
		"name: a", "jwt-secret-file: " + written(t, "secret", "short"), "jwt-leeway: -1s", "jwt-algorithms: [none]",
		"jwt-fields: ['a..b']", "rules-file: " + rules, "tls-cert-file: " + filepath.Join(t.TempDir(), "missing.pem"), "oort-ca-file: " + rules,
	}, "\n"))
	got := finish(t, "config", "--check", path)
	for _, want := range []string{
		path + ":2: jwt-secret-file: ", "at least 32", path + ":3: jwt-leeway: ", path + `:4: jwt-algorithms: "none" is not one of`, path + ":5: jwt-fields: ",
		path + ":6: rules-file: " + rules + `: rule 1: channel: "news"`, path + ":6: rules-file: " + rules + `: rule 1: allow: "read"`,
		"tls-key: missing", path + ":8: oort-ca-file: ",
	} {
		if !strings.Contains(got.stderr.String(), want) {
			t.Errorf("no word of %q", want)
		}
	}
	if got.status != 1 || t.Failed() {
		t.Errorf("status %d: %s", got.status, got.stderr)
	}
}

// secured are the flags of a comet with a certificate of the authority.
func secured(t *testing.T, authority *tlstest.Authority, dir string) []string {
	t.Helper()
	cert, key := authority.Pair(t, dir, time.Now().Add(time.Hour))
	return []string{"--tls-cert-file", cert, "--tls-key-file", key, "--oort-ca-file", authority.File}
}

func TestToolsOverTLS(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		authority := tlstest.New(t)
		server := lone(t, append(secured(t, authority, t.TempDir()), "--admin", "127.0.0.1:0")...)
		if want := "https://" + server.Listen + "/cometd"; server.URL != want {
			t.Errorf("calls itself %s, want %s", server.URL, want)
		}
		for _, transport := range []string{"websocket", "long-polling"} {
			for _, url := range []string{server.URL, strings.Replace(server.URL, "https", "wss", 1)} {
				sub := start(t, nil, nil, "sub", "--ca-file", authority.File, "--transport", transport, url, "/a")
				server.subscribed("/a")
				if pub := finish(t, "pub", "--ca-file", authority.File, "--transport", transport, url, "/a", `"hello"`); pub.status != 0 {
					t.Fatalf("%s %s: %s", transport, url, pub.stderr)
				}
				sub.says(sub.stdout, "/a \"hello\"\n")
				sub.stop()
				if got := finish(t, "health", "--ca-file", authority.File, url); got.status != 0 {
					t.Errorf("health: %s", got.stderr)
				}
				if got := finish(t, "load", "--ca-file", authority.File, "--transport", transport, "--clients", "3", "--warm-up", "0", "--duration", "100ms", url); got.status != 0 {
					t.Errorf("load: %s", got.stderr)
				}
			}
		}
		for _, c := range []struct {
			says   string
			args   []string
			status int
		}{
			{"x509: ", []string{"health", server.URL}, 1},
			{"x509: ", []string{"health", "--ca-file", tlstest.New(t).File, server.URL}, 1},
			{"x509: ", []string{"pub", "--timeout", "1s", server.URL, "/a", "1"}, 1},
			{"--ca-file: ", []string{"sub", "--ca-file", "nowhere.pem", server.URL, "/a"}, 2},
			{"--ca-file: ", []string{"health", "--ca-file", "nowhere.pem", server.URL}, 2},
		} {
			got := finish(t, c.args...)
			if got.status != c.status || !strings.Contains(got.stderr.String(), c.says) {
				t.Errorf("%q: status %d, says %s", c.args, got.status, got.stderr)
			}
		}
		if server.metric("halley_tls_certificate_expiry_timestamp_seconds") == "" {
			t.Error("no metric of the certificate's end")
		}
	})
}

// certificate returns what the comet shows in a TLS handshake.
func (m *served) certificate(cfg *tls.Config) *x509.Certificate {
	m.t.Helper()
	conn := tls.Client(testenv.Dial(m.t, m.Listen), cfg)
	defer conn.Close()
	if err := conn.Handshake(); err != nil {
		m.t.Fatal(err)
	}
	return conn.ConnectionState().PeerCertificates[0]
}

// The certificate is chosen by the server name that the client asks for.
func TestSeveralCertificates(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		authority, dir := tlstest.New(t), t.TempDir()
		trust, err := tlsfiles.Client(authority.File)
		if err != nil {
			t.Fatal(err)
		}
		firstCert, firstKey := authority.Named(t, dir, "first", pkix.Name{CommonName: "first"}, time.Now().Add(time.Hour), "localhost")
		otherCert, otherKey := authority.Named(t, dir, "other", pkix.Name{CommonName: "other"}, time.Now().Add(time.Hour), "other.example")
		server := lone(t, "--tls-cert", firstCert+","+otherCert, "--tls-key", firstKey, "--tls-key", otherKey, "--admin", "127.0.0.1:0")
		shown := func(name string) string {
			cfg := trust.Clone()
			cfg.ServerName = name
			return server.certificate(cfg).Subject.CommonName
		}
		if first, other := shown("localhost"), shown("other.example"); first != "first" || other != "other" {
			t.Errorf("shows %s and %s", first, other)
		}
		if server.metric(`halley_tls_certificate_expiry_timestamp_seconds{file="`+otherCert+`"}`) == "" {
			t.Error("no metric of the other certificate's end")
		}
		authority.Named(t, dir, "other", pkix.Name{CommonName: "new"}, time.Now().Add(time.Hour), "other.example")
		server.until("the new certificate is shown", func() bool { return shown("other.example") == "new" })
		if got := finish(t, "serve", "--name", "a", "--tls-cert", firstCert, "--tls-key", firstKey+","+otherKey); got.status != 2 || !strings.Contains(got.stderr.String(), "--tls-cert: lists 1 certificates for 2 keys") {
			t.Errorf("a key too many: status %d: %s", got.status, got.stderr)
		}
	})
}

// While clients come and go over both transports the certificate is replaced: none
// of them notices, and those that come later see the new one.
func TestCertificateIsReplacedUnderLoad(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		authority, dir := tlstest.New(t), t.TempDir()
		server := lone(t, append(secured(t, authority, dir), "--admin", "127.0.0.1:0")...)
		roots, err := tlsfiles.Client(authority.File)
		if err != nil {
			t.Fatal(err)
		}
		roots.ServerName = "127.0.0.1"
		serial := func() string { return server.certificate(roots).SerialNumber.String() }
		first := serial()
		loading, stop := context.WithCancel(testenv.Context(t))
		defer stop()
		var load sync.WaitGroup
		rounds := make(chan struct{}, 1<<16)
		for _, transport := range []client.Transport{client.WebSocket, client.LongPolling} {
			load.Go(func() {
				pace := time.NewTicker(500 * time.Millisecond)
				defer pace.Stop()
				for ; loading.Err() == nil; <-pace.C {
					cfg := client.DefaultConfig(server.URL)
					cfg.TLS, cfg.Transports = roots, []client.Transport{transport}
					cfg.Dial = testenv.Dialer(t)
					work := newOneShot()
					cfg.OnConnect = func() { work.finish(nil) }
					cfg.OnRetry = work.finish
					c, err := client.New(cfg)
					if err == nil {
						err = work.run(testenv.Context(t), patience, c, func() error { return nil })
					}
					if err != nil {
						t.Errorf("%s: %v", transport, err)
						return
					}
					rounds <- struct{}{}
				}
			})
		}
		server.until("clients come and go", func() bool { return len(rounds) > 10 })
		authority.Pair(t, dir, time.Now().Add(2*time.Hour))
		server.until("the new certificate is shown", func() bool { return serial() != first })
		before := len(rounds)
		server.until("clients come and go", func() bool { return len(rounds) > before+10 })
		if err := os.WriteFile(filepath.Join(dir, "tls.key"), []byte("broken"), 0o600); err != nil {
			t.Fatal(err)
		}
		server.until("the broken key is counted", func() bool { return server.metric(`halley_tls_reloads_total{result="failed"}`) == "1" })
		before = len(rounds)
		server.until("clients come and go", func() bool { return len(rounds) > before+10 })
		stop()
		load.Wait()
		if got := server.metric(`halley_tls_reloads_total{result="ok"}`); got != "1" {
			t.Errorf("%s reloads", got)
		}
		if !strings.Contains(server.stderr.String(), "reload failed") {
			t.Errorf("not a word of the broken key: %s", server.stderr)
		}
	})
}

func TestCloudOverTLS(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		authority := tlstest.New(t)
		a := member(t, "a", secured(t, authority, t.TempDir())...)
		b := member(t, "b", append(secured(t, authority, t.TempDir()), "--join", a.Gossip)...)
		for _, m := range []*served{a, b} {
			m.until("the links stand", func() bool { return m.metric(`halley_oort_links{state="joined"}`) == "1" })
		}
		sub := start(t, nil, nil, "sub", "--ca-file", authority.File, a.URL, "/chat")
		a.subscribed("/chat")
		if pub := finish(t, "pub", "--ca-file", authority.File, b.URL, "/chat", "1"); pub.status != 0 {
			t.Fatal(pub.stderr)
		}
		sub.says(sub.stdout, "/chat 1\n")

		stranger := member(t, "c", append(secured(t, tlstest.New(t), t.TempDir()), "--join", a.Gossip)...)
		a.says(a.stderr, "the certificate of a comet is not trusted")
		if got := a.metric("halley_oort_peers"); got != "1" {
			t.Errorf("%s peers with a stranger about", got)
		}
		if status, _ := stranger.get("/healthz"); status != http.StatusOK {
			t.Errorf("the stranger's health is %d", status)
		}
	})
}

func TestMistakesOfTLS(t *testing.T) {
	authority := tlstest.New(t)
	cert, key := authority.Pair(t, t.TempDir(), time.Now().Add(time.Hour))
	_, other := authority.Pair(t, t.TempDir(), time.Now().Add(time.Hour))
	for _, c := range []struct {
		args []string
		says []string
	}{
		{[]string{"--tls-cert-file", cert}, []string{"tls-key: missing: the certificate needs a key"}},
		{[]string{"--tls-key-file", key}, []string{"tls-cert: missing: the key needs a certificate"}},
		{[]string{"--tls-cert-file", cert, "--tls-key-file", other}, []string{"--tls-cert-file: ", "does not match"}},
		{[]string{"--tls-cert-file", cert, "--tls-key-file", key, "--url", "http://127.0.0.1:1/cometd", "--oort-ca-file", key}, []string{"--url: must be an https URL", "--oort-ca-file: " + key}},
	} {
		got := finish(t, append([]string{"serve", "--name", "a"}, c.args...)...)
		said := got.stderr.String()
		for _, text := range c.says {
			if got.status != 2 || !strings.Contains(said, text) {
				t.Errorf("%q: status %d, no word of %q: %s", c.args, got.status, text, said)
			}
		}
	}
}
