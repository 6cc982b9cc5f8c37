package main

import (
	"io"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// On real sockets, the program forwards a request, reports its comets, and ends.
func TestServeAndStatus(t *testing.T) {
	t.Parallel()
	comet := fakeComet(t)
	file := filepath.Join(t.TempDir(), "ports")
	environment := maps.Clone(unhurried)
	environment["HALLEY_ADMIN"] = "127.0.0.1:0"
	c := start(t, environment, "--listen", "127.0.0.1:0", "--comets", comet, "--port-file", file)
	ports := awaitPorts(t, c, file)

	await(t, "it is ready", func() bool { return status(t, "http://"+ports.Admin+"/readyz") == http.StatusOK })
	resp, err := newHTTPClient(t).Get("http://" + ports.Listen + "/elsewhere")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if page, _ := io.ReadAll(resp.Body); string(page) != "a page" {
		t.Errorf("the page is %q", page)
	}
	if got := get(t, "http://"+ports.Admin+"/metrics"); !strings.Contains(got, "\nhalley_build_info{") {
		t.Errorf("the metrics do not tell the version:\n%s", got)
	}
	await(t, "the log has begun", func() bool { return c.stderr.String() != "" })
	if first, _, _ := strings.Cut(c.stderr.String(), "\n"); !strings.Contains(first, `"version":"`+cli.Version()+`"`) {
		t.Errorf("the log begins with %s", first)
	}

	table := start(t, nil, "status", "--admin", ports.Admin)
	if got := table.wait(t); got != cli.ExitDone {
		t.Fatalf("status ends with %d: %s", got, table.stderr.String())
	}
	if out := table.stdout.String(); !strings.Contains(out, "COMET") || !strings.Contains(out, comet) || !strings.Contains(out, "healthy") {
		t.Errorf("the table is\n%s", out)
	}
	if got := c.end(t); got != cli.ExitDone {
		t.Errorf("it ends with %d: %s", got, c.stderr.String())
	}
}

func TestTakenPort(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		taken := testenv.Listen(t)
		for _, args := range [][]string{
			{"--listen", taken.Addr().String(), "--comets", "http://127.0.0.1:1"},
			{"--listen", "127.0.0.1:0", "--admin", taken.Addr().String(), "--comets", "http://127.0.0.1:1"},
			{"--listen", "127.0.0.1:0", "--gossip", taken.Addr().String()},
			{"demo", "--listen", taken.Addr().String()},
		} {
			c := start(t, nil, args...)
			if got := c.wait(t); got != cli.ExitFailed || !strings.Contains(c.stderr.String(), "address already in use") {
				t.Errorf("%q: status %d\n%s", args, got, c.stderr.String())
			}
			if i := slices.Index(args, taken.Addr().String()); !strings.Contains(c.stderr.String(), strings.TrimPrefix(args[i-1], "--")) {
				t.Errorf("%q: the setting is not named:\n%s", args, c.stderr.String())
			}
		}
	})
}

// The delay is longer than any test. A successor ends it.
func TestServesButIsNotReadyDuringStopDelay(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	args := []string{"--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--comets", fakeComet(t),
		"--port-file", filepath.Join(dir, "ports"), "--handover-socket", testenv.SocketPath(t)}
	environment := maps.Clone(unhurried)
	environment["HALLEY_STOP_DELAY"] = "1h"
	c := start(t, environment, args...)
	ports := awaitPorts(t, c, filepath.Join(dir, "ports"))
	readyz := "http://" + ports.Admin + "/readyz"
	await(t, "it is ready", func() bool { return status(t, readyz) == http.StatusOK })

	c.cancel()
	await(t, "it is not ready", func() bool { return status(t, readyz) == http.StatusServiceUnavailable })
	if page := get(t, "http://"+ports.Listen+"/"); page != "a page" {
		t.Errorf("the page is %q", page)
	}
	start(t, unhurried, args...)
	if got := c.wait(t); got != cli.ExitDone {
		t.Errorf("it ends with %d: %s", got, c.stderr.String())
	}
}

// These commands serve clients, so their logs must go through the queue.
func TestServersDoNotWaitForTheirLogs(t *testing.T) {
	t.Parallel()
	var got []string
	for _, command := range program().Commands {
		if command.Server {
			got = append(got, command.Name)
		}
	}
	slices.Sort(got)
	if want := []string{"demo", "serve"}; !slices.Equal(got, want) {
		t.Errorf("the servers are %q, want %q", got, want)
	}
}
