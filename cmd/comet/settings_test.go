package main

import (
	"context"
	"encoding/json"
	"flag"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/test/docstest"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

var update = flag.Bool("update", false, "write the tables of settings into docs/reference/settings.md anew")

// The tables of the document are those of the program.
func TestDocsHaveTheSettings(t *testing.T) {
	var s cli.Settings
	declareServe(&s)
	var b strings.Builder
	s.Table(&b)
	// The default name differs from machine to machine.
	table := regexp.MustCompile("(?m)^(\\| `name` \\| NAME \\|)[^|]*").ReplaceAllString(b.String(), "$1 the host name ")
	docstest.Generated(t, "../../docs/reference/settings.md", "go test ./cmd/comet -run TestDocs -update", docstest.ByTopic(t, table, "Comet: ", s.Topics()), *update)
}

// The example is a configuration that is right as it is, and with every key in force.
func TestExampleIsRight(t *testing.T) {
	example := finish(t, "config", "--example").stdout.String()
	for _, text := range []string{example, regexp.MustCompile(`(?m)^#([a-z])`).ReplaceAllString(example, "$1")} {
		path := filepath.Join(t.TempDir(), "halley.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := finish(t, "config", "--check", path); got.status != 0 {
			t.Errorf("status %d: %s\n%s", got.status, got.stderr, text)
		}
	}
	if got, want := regexp.MustCompile(`(?m)^#?name:.*`).FindString(example), "#name: node-1"; got != want {
		t.Errorf("got %q, want %q instead of this machine's name", got, want)
	}
}

// The balancer knows which variables are the comet's.
func TestDocsHaveTheVariables(t *testing.T) {
	docstest.Variables(t, program(nil), *update)
}

// A comet ignores the balancer's variables, even if they name missing files.
func TestVariablesOfBalancers(t *testing.T) {
	t.Parallel()
	cert, key := tlstest.New(t).Pair(t, t.TempDir(), time.Now().Add(time.Hour))
	const (
		edge   = "HALLEY_TLS_LISTEN=:8443"
		theirs = "HALLEY_TLS_CERT, HALLEY_TLS_KEY: ignored, since the certificate seems to be the balancer's"
		cas    = "HALLEY_COMET_CA: ignored, since the CAs seem to be the balancer's"
	)
	missing := []string{"HALLEY_TLS_CERT=/nowhere", "HALLEY_TLS_KEY=/nowhere"}
	for _, c := range []struct {
		name, file string
		env        []string
		wrong      bool
		says       string
	}{
		{"beside an edge", "", append(missing, edge), false, theirs},
		{"at an http URL", "url: http://127.0.0.1:8081/cometd", missing, false, theirs},
		{"alone", "", missing, true, "HALLEY_TLS_CERT: stat /nowhere"},
		{"beside the comet's own", "tls-cert-file: " + cert + "\ntls-key-file: " + key, missing, false, "tls-cert-file\n"},
		{"in the file, beside an edge", "tls-cert: /nowhere\ntls-key: " + key, []string{edge}, true, "tls-cert: stat /nowhere"},
		{"authorities", "", []string{"HALLEY_COMET_CA=/nowhere"}, false, cas},
		{"authorities beside the comet's own certificate", "", []string{"HALLEY_TLS_CERT_FILE=" + cert, "HALLEY_TLS_KEY_FILE=" + key, "HALLEY_COMET_CA=/nowhere"}, false, cas},
		{"authorities beside the certificate", "", []string{"HALLEY_TLS_CERT=" + cert, "HALLEY_TLS_KEY=" + key, "HALLEY_COMET_CA=/nowhere"}, true, "HALLEY_COMET_CA: stat /nowhere"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := start(t, c.env, nil, "config", "--check", written(t, "halley.yaml", "name: a\n"+c.file+"\n"))
			if status := got.wait(); (status != 0) != c.wrong || !strings.Contains(got.stderr.String(), c.says) {
				t.Errorf("status %d, said %s", status, got.stderr)
			}
		})
	}
}

// settingsOf reads the names and defaults out of an example file.
func settingsOf(example string) map[string]string {
	settings := make(map[string]string)
	for _, m := range regexp.MustCompile(`(?m)^#?([a-z0-9-]+): (.*)$`).FindAllStringSubmatch(example, -1) {
		settings[m[1]] = strings.Trim(m[2], `"`)
	}
	return settings
}

// The tables of docs/reference/from-cometd.md name settings that exist, with their defaults.
func TestOptionsAreDocumented(t *testing.T) {
	text, err := os.ReadFile("../../docs/reference/from-cometd.md")
	if err != nil {
		t.Fatal(err)
	}
	settings := settingsOf(finish(t, "config", "--example").stdout.String())
	rows := 0
	column := -1 // of our name; the default stands behind it
	for line := range strings.Lines(string(text)) {
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		if strings.HasPrefix(line, "| ") && !strings.HasPrefix(line, "| `") {
			column = slices.Index(cells, "default") - 1
			continue
		}
		if column < 0 || !strings.HasPrefix(line, "| `") || cells[column] == "-" {
			continue
		}
		name, preset := strings.Trim(cells[column], "`"), strings.Trim(cells[column+1], "`")
		want, exists := settings[name]
		if want == "" || want == "[]" {
			want = "none"
		}
		if !exists || preset != want {
			t.Errorf("%s: the table says %q, the program %q (a setting: %v)", name, preset, want, exists)
		}
		rows++
	}
	if rows < 10 {
		t.Errorf("found only %d options in the tables", rows)
	}
}

// A configuration of CometD's, spelled as there, is understood.
func TestCometDSpelling(t *testing.T) {
	file := filepath.Join(t.TempDir(), "comet.yaml")
	const text = `name: a
allowedTransports: [websocket, long-polling]
sweepPeriod: 997
validateMessageFields: true
broadcastToPublisher: false
timeout: 20000
interval: 0
maxInterval: 15000
maxProcessing: -1
maxLazyTimeout: 5000
metaConnectDeliverOnly: true
maxQueue: 1000
handshakeReconnect: true
allowMessageDeliveryDuringHandshake: true
maxMessageSize: 65536
browserCookieName: BAYEUX_BROWSER
browserCookieDomain: a.example
browserCookiePath: /
browserCookieMaxAge: 3600
browserCookieSecure: true
browserCookieHttpOnly: true
browserCookieSameSite: None
browserCookiePartitioned: true
maxSessionsPerBrowser: -1
multiSessionInterval: -1
trustClientSession: false
duplicateMetaConnectHttpResponseCode: 409
callbackParameter: jsonp
callbackParameterMaxLength: 64
ws.protocol: bayeux
ws.messagesPerFrame: 0
ws.idleTimeout: 600000
ws.requireHandshakePerConnection: true
ws.enableExtension.permessage-deflate: false
`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := finish(t, "config", "--check", file); got.status != 0 {
		t.Error(got.stderr)
	}
}

func TestExtensionsAreOff(t *testing.T) {
	example := settingsOf(finish(t, "config", "--example").stdout.String())
	for name, want := range map[string]string{"timesync-extension": "false", "timestamp-extension": "false", "max-inactivity": "0s"} {
		if example[name] != want {
			t.Errorf("%s: %q", name, example[name])
		}
	}
}

func TestExtensionsAreInstalled(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		cfg := comet.DefaultConfig()
		cfg.Name = "a"
		s, err := comet.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		(&extensions{timesync: true, timestamp: true, maxInactivity: time.Nanosecond}).install(s)
		ln := testenv.Listen(t)
		ctx, cancel := context.WithCancel(testenv.Context(t))
		done := make(chan error, 1)
		go func() { done <- s.Serve(ctx, ln) }()
		defer func() {
			cancel()
			if err := <-done; err != nil {
				t.Errorf("Serve: %v", err)
			}
		}()
		post := func(message string) string {
			resp, err := newHTTPClient(t).Post("http://"+ln.Addr().String()+"/cometd", "application/json", strings.NewReader(message))
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			body, err := io.ReadAll(resp.Body)
			if err != nil {
				t.Fatal(err)
			}
			return string(body)
		}
		shake := post(`[{"channel":"/meta/handshake","ext":{"timesync":{"tc":7}}}]`)
		for _, want := range []string{`"timesync":{"tc":7,"ts":`, `"timestamp":"`} {
			if !strings.Contains(shake, want) {
				t.Errorf("%s lacks %s", shake, want)
			}
		}
		var replies []struct{ ClientID string }
		if err := json.Unmarshal([]byte(shake), &replies); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if got := post(`[{"channel":"/meta/connect","clientId":"` + replies[0].ClientID + `"}]`); !strings.Contains(got, `"reconnect":"none"`) {
			t.Errorf("inactive: %s", got)
		}
	})
}

func TestPresenceWithoutUsersIsWarnedOf(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		m := lone(t, "--admin", "127.0.0.1:0", "--presence-channels", "/rooms/*")
		m.says(m.stderr, "no session will have a user")
		if _, metrics := m.get("/metrics"); !strings.Contains(metrics, "halley_presence_watchers") {
			t.Error("the comet has no presence")
		}
	})
}
