package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// startWithState starts a balancer with a state directory, and returns it with its admin address once it is ready.
func startWithState(t *testing.T, dir string, args ...string) (c *command, admin string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "ports")
	c = start(t, map[string]string{"STATE_DIRECTORY": dir + ":" + t.TempDir()},
		append([]string{"--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--port-file", file, "--check-timeout", "1m", "--stop-time", "1s"}, args...)...)
	admin = awaitPorts(t, c, file).Admin
	await(t, "the balancer has checked its servers", func() bool { return strings.Contains(get(t, "http://"+admin+"/comets"), `"healthy"`) })
	return c, admin
}

func mustOrder(t *testing.T, verb, admin string) {
	t.Helper()
	if status, _, said := runProgram(t, nil, verb, "a", "--admin", admin); status != 0 {
		t.Fatalf("%s: got the status %d, want 0: %s", verb, status, said)
	}
}

func TestDrainOutlastsARestart(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		dir, servers := t.TempDir(), fakeComet(t)+" name=a,"+fakeComet(t)
		path := filepath.Join(dir, "state.jsonl")
		if err := os.WriteFile(path, []byte("damaged"), 0o600); err != nil {
			t.Fatal(err)
		}
		c, admin := startWithState(t, dir, "--comets", servers)
		for _, verb := range []string{"drain", "undrain"} {
			await(t, "the balancer is ready", func() bool { return status(t, "http://"+admin+"/readyz") == 200 })
			mustOrder(t, verb, admin)
			if text, _ := os.ReadFile(path); strings.Contains(string(text), `"kind":2`) != (verb == "drain") {
				t.Errorf("got the file %q, want it to have the %s", text, verb)
			}
			os.Remove(path) // The stop must write it too.
			c.end(t)
			c, admin = startWithState(t, dir, "--comets", servers)
			if got := get(t, "http://"+admin+"/comets"); strings.Contains(got, "drained_by_admin") != (verb == "drain") {
				t.Errorf("got the servers %s, want the %s to hold", got, verb)
			}
		}
	})
}

func TestDrainFailsIfItCannotBeSaved(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		_, admin := startWithState(t, filepath.Join(t.TempDir(), "missing"), "--comets", fakeComet(t)+" name=a")
		await(t, "the balancer is ready", func() bool { return status(t, "http://"+admin+"/readyz") == 200 })
		status, _, said := runProgram(t, nil, "drain", "a", "--force", "--admin", admin)
		if status != 1 || !strings.Contains(said, "a restart may undo it") {
			t.Errorf("got the status %d and %q, want 1 and a warning of a restart", status, said)
		}
	})
}

// The two processes have a directory each, so that the test can tell which of them has written.
func TestOnlyTheServingBalancerWritesTheStateFile(t *testing.T) {
	t.Parallel()
	args := []string{"--comets", fakeComet(t), "--handover-socket", testenv.SocketPath(t)}
	oldDir, nextDir := t.TempDir(), t.TempDir()
	hasFile := func(dir string) bool { _, err := os.Stat(filepath.Join(dir, "state.jsonl")); return err == nil }
	old, _ := startWithState(t, oldDir, args...)
	await(t, "the first balancer has written its file", func() bool { return hasFile(oldDir) })
	os.Remove(filepath.Join(oldDir, "state.jsonl"))

	silent := "http://" + testenv.Listen(t).Addr().String()
	failed := start(t, map[string]string{"STATE_DIRECTORY": nextDir}, append(args, "--listen", "127.0.0.1:0", "--comets", silent, "--check-timeout", "1m")...)
	await(t, "the successor has the sockets", func() bool { return strings.Contains(old.stderr.String(), "passed the listening sockets") })
	failed.end(t)
	if hasFile(nextDir) {
		t.Error("a successor that never served has written the file")
	}

	startWithState(t, nextDir, args...)
	await(t, "the successor has written its file", func() bool { return hasFile(nextDir) })
	old.wait(t)
	if hasFile(oldDir) {
		t.Error("the predecessor has written the file after the handover")
	}
}
