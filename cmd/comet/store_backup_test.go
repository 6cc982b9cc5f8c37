package main

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// serveOneMessage starts a comet with a store of its own, which has the message "kept".
func serveOneMessage(t *testing.T) (m *served, dir string) {
	dir = t.TempDir()
	m = serveDurably(t, "--listen", "127.0.0.1:0", "--durable-channels", "/d", "--store-dir", dir)
	mustPrint(t, "", "pub", "--timeout", patience.String(), "http://"+m.Listen+"/cometd", "/d", `"kept"`)
	return m, dir
}

// mustPrint runs a command that must succeed, and returns its output.
func mustPrint(t *testing.T, want string, args ...string) string {
	t.Helper()
	c := finish(t, args...)
	if c.wait() != cli.ExitDone || !strings.Contains(c.stdout.String(), want) {
		t.Fatalf("%v: got the status %d, %q and %q, want %q", args, c.wait(), c.stdout, c.stderr, want)
	}
	return c.stdout.String()
}

func mustReplayOneMessage(t *testing.T, where ...string) {
	t.Helper()
	m := serveDurably(t, append(where, "--listen", "127.0.0.1:0", "--durable-channels", "/d")...)
	if answer := m.replayed(); !strings.Contains(answer, `"payload":"kept"`) {
		t.Error(answer)
	}
}

func TestStoreBackupCheckAndRestore(t *testing.T) {
	t.Parallel()
	_, dir := serveOneMessage(t)
	file, restored := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "new")
	made := mustPrint(t, "messages:   1\n", "store-backup", dir, file)
	mustPrint(t, made, "store-check", file)
	var summary map[string]any
	if err := json.Unmarshal([]byte(mustPrint(t, `"channels":["/d"]`, "store-check", file, "--json")), &summary); err != nil {
		t.Fatal(err)
	}
	for _, field := range strings.Fields("made log messages has_holes first_time last_time first_position last_position max_age_seconds max_bytes") {
		if summary[field] == nil {
			t.Errorf("%v lacks %s", summary, field)
		}
	}

	for want, args := range map[string][]string{
		"not a backup of the store; nothing was changed": {"store-restore", restored, written(t, "other", "text")},
		"only --replace deletes":                         {"store-restore", dir, file},
		"also give its FILE":                             {"store-restore", dir},
		"like nats://host:4222":                          {"store-restore", "127.0.0.1:4222", file},
		"needs a file":                                   {"store-backup", dir, "-"},
		"not the directory of a store":                   {"store-backup", restored, file},
	} {
		if c := finish(t, args...); c.wait() == cli.ExitDone || !strings.Contains(c.stderr.String(), want) {
			t.Errorf("%v: got the status %d and %q, want %q", args, c.wait(), c.stderr, want)
		}
	}
	if _, err := os.Stat(restored); err == nil {
		t.Error("a command that failed has created the directory")
	}
	mustPrint(t, "told of a gap", "store-restore", restored, file)
	mustReplayOneMessage(t, "--store-dir", restored)
}

func TestStoreMove(t *testing.T) {
	t.Parallel()
	m, dir := serveOneMessage(t)
	addr := testenv.Addr(t)
	node := start(t, nil, nil, "store", "--listen", addr, "--store-dir", t.TempDir())
	node.says(node.stderr, `"msg":"listening"`)
	mustPrint(t, "without --store-dir:\n\n    --store nats://"+addr+"\n", "store-move", dir, "nats://"+addr)
	mustPrint(t, `"setting":"store","value":"nats://CREDENTIALS@`+addr+`"`, "store-move", "--json", dir, "nats://u:s3cret@"+addr)
	m.until("/readyz says that the log has moved", func() bool {
		status, body := m.get("/readyz")
		return status == http.StatusOK && strings.Contains(body, "the log has moved")
	})
	mustReplayOneMessage(t, "--store", "nats://"+addr)

	mustPrint(t, `{"messages":1}`, "store-restore", "--json", "--replace", dir)
	m.until("the old store is open", func() bool { return m.metric("halley_comet_store_up") == "1" })
}

func TestInterruptedRestoreFails(t *testing.T) {
	t.Parallel()
	m, dir := serveOneMessage(t)
	file := filepath.Join(t.TempDir(), "backup")
	mustPrint(t, "", "store-backup", dir, file)
	restore := start(t, nil, nil, "store-restore", "--replace", dir, file)
	m.says(m.stderr, "the log is closed")
	// On a slow machine, the restore may have ended.
	if status := restore.stop(); (status == cli.ExitDone) != strings.Contains(restore.stdout.String(), "is restored") {
		t.Errorf("got the status %d with %q and %q", status, restore.stdout, restore.stderr)
	}
}
