package client

import (
	"context"
	"encoding/pem"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// TestMain makes the certificate of httptest's TLS server one that the standard
// library trusts, the way an operator does it.
func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "client")
	if err == nil {
		srv := httptest.NewTLSServer(nil)
		block := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: srv.Certificate().Raw})
		srv.Close()
		file := filepath.Join(dir, "ca.pem")
		if err = os.WriteFile(file, block, 0o600); err == nil {
			os.Setenv("SSL_CERT_FILE", file)
		}
	}
	if err != nil {
		panic(err)
	}
	testenv.SideBySide()
	code := m.Run()
	os.RemoveAll(dir)
	os.Exit(code)
}

// Both transports work over real sockets, plain and with TLS, and leave no goroutine behind.
func TestRealSockets(t *testing.T) {
	for _, c := range []struct {
		name  string
		start func(http.Handler) *httptest.Server
		via   Transport
	}{
		{"plain websocket", httptest.NewServer, WebSocket},
		{"plain long-polling", httptest.NewServer, LongPolling},
		{"TLS websocket", httptest.NewTLSServer, WebSocket},
		{"TLS long-polling", httptest.NewTLSServer, LongPolling},
	} {
		t.Run(c.name, func(t *testing.T) {
			testenv.NoLeaks(t)
			f := &fake{t: t, start: time.Now(), script: make(map[string][]scripted)}
			srv := c.start(f)
			defer srv.Close()
			cfg := DefaultConfig(srv.URL + "/cometd")
			cfg.Transports = []Transport{c.via}
			cfg.MaxNetworkDelay = time.Hour
			cfg.DisconnectTimeout = time.Hour
			connected := make(chan struct{})
			cfg.OnConnect = func() { close(connected) }
			client, err := New(cfg)
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error)
			go func() { ended <- client.Run(ctx) }()
			<-connected
			if err := client.Publish(t.Context(), "/x", `1`); err != nil {
				t.Error(err)
			}
			cancel()
			if err := <-ended; err != nil {
				t.Error(err)
			}
			// The connect that it gave up may be read later: that is another connection.
			if log := f.log(); !slices.Contains(log, string(c.via)+" /meta/disconnect c1") {
				t.Errorf("the server saw %q", log)
			}
		})
	}
}

func TestUntrustedCertificate(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		srv := testenv.Unstarted(t, nil)
		srv.Config.ErrorLog = log.New(io.Discard, "", 0)
		srv.StartTLS()
		// The certificate is trusted, but for other names.
		cfg := DefaultConfig(strings.Replace(srv.URL, "127.0.0.1", "localhost", 1))
		cfg.Dial = testenv.Dialer(t)
		cfg.Transports = []Transport{WebSocket}
		client, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		_, err = client.dialSocket(t.Context())
		if err == nil || !strings.Contains(err.Error(), "x509") {
			t.Errorf("%v", err)
		}
	})
}

func TestValidateReportsAll(t *testing.T) {
	cfg := DefaultConfig("ftp://host/cometd")
	cfg.Transports = []Transport{WebSocket, WebSocket, "carrier-pigeon"}
	cfg.MaxNetworkDelay, cfg.BackoffMin, cfg.DisconnectTimeout = 0, 0, -1
	cfg.BackoffMax = -1
	cfg.MaxMessageSize, cfg.MaxQueue, cfg.MaxInFlight = 0, 0, 0
	_, err := New(cfg)
	if err == nil {
		t.Fatal("accepted")
	}
	for _, field := range []string{
		"URL: ", `"websocket" is listed twice`, "carrier-pigeon", "MaxNetworkDelay: ", "BackoffMin: ", "BackoffMax: ",
		"DisconnectTimeout: ", "MaxMessageSize: ", "MaxQueue: ", "MaxInFlight: ",
	} {
		if !strings.Contains(err.Error(), field) {
			t.Errorf("no word of %q in:\n%v", field, err)
		}
	}
}

func TestEndpoints(t *testing.T) {
	for url, want := range map[string]string{
		"http://h:1/cometd":     "http://h:1/cometd",
		"wss://h/cometd?a=b#c":  "https://h/cometd?a=b",
		"HTTPS://h":             "https://h",
		"ws://[::1]:80/a/":      "http://[::1]:80/a/",
		"http://user@h/":        "",
		"http:///cometd":        "",
		"http://:80/cometd":     "",
		"h:80/cometd":           "",
		"http://h/%zz":          "",
		"javascript:alert(1)":   "",
		"":                      "",
		"http://h:notaport/com": "",
	} {
		got, err := httpURL(url)
		if got != want || (err == nil) != (got != "") {
			t.Errorf("%q: %q %v", url, got, err)
		}
	}
}

func TestBackoff(t *testing.T) {
	for _, random := range []func(time.Duration) time.Duration{
		func(time.Duration) time.Duration { return 0 },
		func(n time.Duration) time.Duration { return n - 1 },
	} {
		p := backoff{min: 100, max: 1000, random: random}
		full := []time.Duration{0, 100, 200, 400, 800, 1000, 1000}
		for n, want := range full {
			got := p.delayAfter(n)
			if got < want/2 || got > want {
				t.Errorf("after %d failures: %d, not in the upper half of %d", n, got, want)
			}
		}
		if got := p.delayAfter(1 << 30); got > 1000 || got < 500 {
			t.Errorf("after many: %d", got)
		}
	}
}

// After a reply, the backoff ignores the outage before it.
func TestPauseAfterReply(t *testing.T) {
	p := backoff{min: 100, max: 1000, random: func(time.Duration) time.Duration { return 0 }}
	cut := failures{unanswered: 20}
	reply := func(fields string) *Reply {
		msgs, err := bayeux.Parse([]byte(`[{"id":"1","channel":"/meta/connect",` + fields + `}]`))
		if err != nil {
			t.Fatal(err)
		}
		return &Reply{Message: msgs[0]}
	}
	unknown := reply(`"successful":false,"error":"402::session_unknown","advice":{"reconnect":"handshake","interval":0}`)
	busy := reply(`"successful":false,"error":"503::no_comet","advice":{"reconnect":"retry","interval":0}`)
	odd := reply(`"successful":false,"error":"500::odd"`)
	for _, c := range []struct {
		name   string
		decide func(*Reply, error, failures) decision
		reply  *Reply // nil: the connection could not be made
		before failures
		step   step
		delay  time.Duration
		after  failures
	}{
		{"unreachable", p.afterConnect, nil, cut, stepConnect, 500, failures{unanswered: 21}},
		{"session unknown", p.afterConnect, unknown, failures{}, stepHandshake, 0, failures{refused: 1}},
		{"session unknown after a cut", p.afterConnect, unknown, cut, stepHandshake, 0, failures{refused: 1}},
		{"session unknown once more", p.afterConnect, unknown, failures{unanswered: 20, refused: 2}, stepHandshake, 100, failures{refused: 3}},
		{"told to retry after a cut", p.afterConnect, busy, cut, stepConnect, 50, failures{refused: 1}},
		{"refused after a cut", p.afterConnect, odd, cut, stepConnect, 50, failures{refused: 1}},
		{"handshake refused after a cut", p.afterHandshake, odd, cut, stepHandshake, 50, failures{refused: 1}},
		{"handshake refused once more", p.afterHandshake, odd, failures{refused: 2}, stepHandshake, 200, failures{refused: 3}},
		{"unreachable after refusals", p.afterHandshake, nil, failures{refused: 2}, stepHandshake, 200, failures{unanswered: 1, refused: 2}},
		{"handshake taken after a cut", p.afterHandshake, reply(`"successful":true,"clientId":"c"`), failures{unanswered: 20, refused: 1}, stepConnect, 0, failures{refused: 1}},
	} {
		var err error
		if c.reply == nil {
			err = errors.New("no route")
		}
		d := c.decide(c.reply, err, c.before)
		if d.step != c.step || d.delay != c.delay {
			t.Errorf("%s: step %d after %d, want step %d after %d", c.name, d.step, d.delay, c.step, c.delay)
		}
		if got := c.before.updatedBy(d); got != c.after {
			t.Errorf("%s: counted %+v, want %+v", c.name, got, c.after)
		}
	}
}

func TestNoSessionBeforeRun(t *testing.T) {
	c, err := New(DefaultConfig("http://localhost/"))
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Publish(t.Context(), "/x", "1"); !errors.Is(err, ErrNoSession) {
		t.Error(err)
	}
	if r, err := c.Batch(t.Context(), nil); r != nil || err != nil {
		t.Error(r, err)
	}
}
