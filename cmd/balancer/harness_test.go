package main

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMain(m *testing.M) {
	testenv.SideBySide()
	m.Run()
}

// patience is how long tests wait for what must happen.
const patience = time.Minute

// unhurried is the environment of a balancer on real sockets, where a busy machine must not make a comet seem down.
var unhurried = map[string]string{"HALLEY_CHECK_TIMEOUT": patience.String(), "HALLEY_DIAL_TIMEOUT": patience.String()}

// safeBuffer is written by the program while the test reads it.
type safeBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *safeBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *safeBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}

// command is a call of the program; environment holds NAME, value pairs.
type command struct {
	stdout, stderr safeBuffer
	cancel         context.CancelFunc
	ended          chan int
}

// end stops the command and returns its status.
func (c *command) end(t *testing.T) int {
	t.Helper()
	c.cancel()
	return c.wait(t)
}

func (c *command) wait(t *testing.T) int {
	t.Helper()
	select {
	case status := <-c.ended:
		c.ended <- status
		return status
	case <-time.After(patience):
		t.Fatalf("the program does not end:\n%s", c.stderr.String())
		return -1
	}
}

func start(t *testing.T, environment map[string]string, args ...string) *command {
	t.Helper()
	ctx, cancel := context.WithCancel(testenv.Context(t))
	c := &command{cancel: cancel, ended: make(chan int, 1)}
	go func() {
		c.ended <- program().Run(ctx, cli.Call{
			Args: args, Stdout: &c.stdout, Stderr: &c.stderr,
			LookupEnv: func(name string) (string, bool) { v, ok := environment[name]; return v, ok },
		})
	}()
	t.Cleanup(func() { c.end(t) })
	return c
}

// fakeComet starts a fakeServer and returns its URL.
func fakeComet(t *testing.T) string { return fakeServer(t).URL }

// fakeServer answers every POST as a Bayeux server that knows no session.
func fakeServer(t *testing.T) *httptest.Server {
	return testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			io.WriteString(w, `[{"id":"1","channel":"/meta/connect","successful":false,"error":"402::session_unknown"}]`)
			return
		}
		io.WriteString(w, "a page")
	}))
}

func awaitPorts(t *testing.T, c *command, file string) cli.Ports {
	t.Helper()
	await(t, "the port file is there", func() bool { _, err := os.Stat(file); return err == nil })
	ports, err := cli.ReadPorts(file)
	if err != nil {
		t.Fatalf("%v\n%s", err, c.stderr.String())
	}
	return ports
}

// newHTTPClient returns a client on the test's network that leaves no connection open.
func newHTTPClient(t *testing.T) *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: testenv.Dialer(t), DisableKeepAlives: true}}
}

// get is the body of an answer.
func get(t *testing.T, url string) string {
	resp, err := newHTTPClient(t).Get(url)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return string(body)
}

func status(t *testing.T, url string) int {
	resp, err := newHTTPClient(t).Get(url)
	if err != nil {
		return 0
	}
	resp.Body.Close()
	return resp.StatusCode
}

// await waits for a condition that nothing announces.
func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	testenv.Until(t, patience, what, holds)
}

func runProgram(tb testing.TB, env map[string]string, args ...string) (status int, stdout, stderr string) {
	var out, errs strings.Builder
	status = program().Run(testenv.Context(tb), cli.Call{
		Args:      args,
		LookupEnv: func(name string) (string, bool) { v, ok := env[name]; return v, ok },
		Stdout:    &out, Stderr: &errs,
	})
	return status, out.String(), errs.String()
}
