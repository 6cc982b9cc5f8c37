package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// output collects what a command writes, and lets a test wait for it.
type output struct {
	mu      sync.Mutex
	text    bytes.Buffer
	changed chan struct{}
}

func newOutput() *output { return &output{changed: make(chan struct{}, 1)} }

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.text.Write(p)
	select {
	case o.changed <- struct{}{}:
	default:
	}
	return len(p), nil
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// patience is how long tests wait for what must happen.
const patience = time.Minute

// command is a running command of the program.
type command struct {
	t      *testing.T
	stdout *output
	stderr *output
	cancel context.CancelFunc
	ended  chan struct{}
	status int
}

// start runs the program with arguments; environment holds NAME=value.
func start(t *testing.T, environment []string, stdin io.Reader, args ...string) *command {
	t.Helper()
	ctx, cancel := context.WithCancel(testenv.Context(t))
	c := &command{t: t, stdout: newOutput(), stderr: newOutput(), cancel: cancel, ended: make(chan struct{})}
	call := cli.Call{Args: args, Stdout: c.stdout, Stderr: c.stderr, LookupEnv: func(name string) (string, bool) {
		for _, e := range environment {
			if n, value, _ := strings.Cut(e, "="); n == name {
				return value, true
			}
		}
		return "", false
	}}
	go func() {
		defer close(c.ended)
		c.status = program(stdin).Run(ctx, call)
	}()
	t.Cleanup(func() { c.stop() })
	return c
}

// finish runs the program to its end.
func finish(t *testing.T, args ...string) *command {
	t.Helper()
	c := start(t, nil, nil, args...)
	c.wait()
	return c
}

// stop interrupts the command, as Ctrl-C does, and returns its exit status.
func (c *command) stop() int {
	c.t.Helper()
	c.cancel()
	return c.wait()
}

func (c *command) wait() int {
	c.t.Helper()
	select {
	case <-c.ended:
	case <-time.After(patience):
		c.t.Fatalf("the command does not end\n%s", c.stderr)
	}
	return c.status
}

// says waits until the output holds text.
func (c *command) says(o *output, text string) {
	c.t.Helper()
	deadline := time.After(patience)
	for !strings.Contains(o.String(), text) {
		select {
		case <-o.changed:
		case <-c.ended:
			if !strings.Contains(o.String(), text) {
				c.t.Fatalf("the command has ended with status %d without %q\n%s\n%s", c.status, text, c.stdout, c.stderr)
			}
		case <-deadline:
			c.t.Fatalf("no %q\n%s\n%s", text, c.stdout, c.stderr)
		}
	}
}

// served is a running `comet serve`, and where it listens by its own log line.
type served struct {
	*command
	Listen string `json:"listen"`
	Admin  string `json:"admin"`
	Gossip string `json:"gossip"`
	URL    string `json:"url"`
	Tag    string `json:"tag"`
	Cloud  bool   `json:"cloud"`
}

// oortSecret is the environment of a comet that is part of a cluster.
var oortSecret = []string{"HALLEY_OORT_SECRET=of these tests"}

// serve gives the comet a secret only if it needs one, because the secret alone would make it part of a cluster.
func serve(t *testing.T, args ...string) *served {
	t.Helper()
	var environment []string
	if slices.Contains(args, "--gossip") || slices.Contains(args, "--oort") {
		environment = oortSecret
	}
	if slices.Contains(args, "--backend-url") {
		environment = slices.Concat(environment, []string{"HALLEY_BACKEND_SECRET=whsec_" + strings.Repeat("A", 32)})
	}
	m := &served{command: start(t, environment, nil, append([]string{"serve"}, args...)...)}
	m.says(m.stderr, `"msg":"listening"`)
	for line := range strings.Lines(m.stderr.String()) {
		if strings.Contains(line, `"msg":"listening"`) {
			if err := json.Unmarshal([]byte(line), m); err != nil {
				t.Fatalf("%v in %s", err, line)
			}
		}
	}
	return m
}

// get asks the admin address.
func (m *served) get(path string) (status int, body string) {
	m.t.Helper()
	resp, err := newHTTPClient(m.t).Get("http://" + m.Admin + path)
	if err != nil {
		m.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		m.t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

// newHTTPClient returns a client on the test's network that leaves no connection open.
func newHTTPClient(t *testing.T) *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: testenv.Dialer(t), DisableKeepAlives: true}, Timeout: patience}
}

// metric is the value of a metric with its labels, as they are written.
func (m *served) metric(name string) string {
	m.t.Helper()
	_, body := m.get("/metrics")
	for line := range strings.Lines(body) {
		if value, ok := strings.CutPrefix(line, name+" "); ok {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// until waits for a condition that nothing announces.
func (m *served) until(what string, holds func() bool) {
	m.t.Helper()
	testenv.Until(m.t, patience, what, holds, m.stderr.String)
}

// subscribed waits until a client has subscribed to the channel and has its reply:
// it connects then, and other comets forward the channel.
func (m *served) subscribed(channel string) {
	m.t.Helper()
	m.until("a subscription to "+channel, func() bool {
		_, body := m.get("/sessions")
		var sessions comet.Page[comet.SessionInfo]
		if err := json.Unmarshal([]byte(body), &sessions); err != nil {
			m.t.Fatalf("%v in %s", err, body)
		}
		return slices.ContainsFunc(sessions.Items, func(s comet.SessionInfo) bool {
			return !s.Peer && s.State == "connected" && slices.Contains(s.Channels, channel)
		})
	})
}

// replayed subscribes to all that is kept of /d, and returns the first answer with a message.
func (m *served) replayed() (answer string) {
	post := func(body string) string {
		resp, err := newHTTPClient(m.t).Post("http://"+m.Listen+"/cometd", "application/json", strings.NewReader(body))
		if err != nil || resp.StatusCode != http.StatusOK {
			m.t.Fatal(resp, err)
		}
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		return string(text)
	}
	replies, err := bayeux.Parse([]byte(post(`{"channel":"/meta/handshake"}`)))
	if err != nil {
		m.t.Fatal(err)
	}
	id := `"clientId":"` + replies[0].ClientID + `"`
	defer post(`{"channel":"/meta/disconnect",` + id + `}`) // A comet that stops would wait for the session.
	post(`{"channel":"/meta/subscribe","subscription":"/d","ext":{"replay":{"/d":-2}},` + id + `}`)
	m.until("a message", func() bool {
		answer = post(`{"channel":"/meta/connect","advice":{"timeout":0},` + id + `}`)
		return strings.Contains(answer, "replayId")
	})
	return answer
}

// member is a comet of a cloud on loopback.
func member(t *testing.T, name string, args ...string) *served {
	t.Helper()
	return serve(t, append([]string{"--name", name, "--listen", testenv.Addr(t), "--admin", "127.0.0.1:0", "--gossip", testenv.Addr(t)}, args...)...)
}

func written(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// behindLogin puts a comet behind a login that holds there alone. Clients without it get the status.
func behindLogin(t *testing.T, server *served, status int) string {
	return filtered(t, server, func(w http.ResponseWriter, r *http.Request) bool {
		switch {
		case r.URL.Path == "/login" && r.PostFormValue("password") == "right":
			w.Header().Set("Set-Cookie", "session="+server.Tag)
		case r.URL.Path == "/login":
			w.WriteHeader(http.StatusUnauthorized)
		case strings.Contains(r.Header.Get("Cookie"), "session="+server.Tag):
			return true
		default:
			http.Redirect(w, r, "/login.html", status)
		}
		return false
	})
}

func lone(t *testing.T, args ...string) *served {
	t.Helper()
	return serve(t, append([]string{"--name", "lone", "--listen", "127.0.0.1:0"}, args...)...)
}
