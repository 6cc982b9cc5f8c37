package main

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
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

// The partial file's name depends on the backup's path.
func TestCutBackupIsReadFromItsPartialFile(t *testing.T) {
	t.Parallel()
	_, dir := serveOneMessage(t)
	file, restored := filepath.Join(valueOf(filepath.EvalSymlinks(t.TempDir())), "backup"), t.TempDir()
	mustPrint(t, "", "store-backup", dir, file)
	sum := sha256.Sum256([]byte(file))
	partial := filepath.Join(filepath.Dir(file), fmt.Sprintf(".halley-backup-partial-%x-left", sum[:8]))
	if err := errors.Join(os.Rename(file, partial), os.WriteFile(file, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"store-check", file}, {"store-restore", restored, file}} {
		if c := finish(t, args...); c.wait() != cli.ExitDone || !strings.Contains(c.stderr.String(), "takes "+partial) {
			t.Errorf("%v: got the status %d and %q, want a success that names %s", args, c.wait(), c.stderr, partial)
		}
	}
	mustReplayOneMessage(t, "--store-dir", restored)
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
		"not a stream":                                   {"store-move", dir, "-"},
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
	mustPrint(t, "in place of the former one:\n\n    --store nats://"+addr+"\n", "store-move", dir, "nats://"+addr)
	mustPrint(t, `"setting":"store","value":"nats://CREDENTIALS@`+addr+`"`, "store-move", "--json", dir, "nats://u:s3cret@"+addr)
	mustPrint(t, "The old store, "+dir+", still holds the messages", "store-move", dir, "nats://"+addr)
	m.says(m.stderr, "this comet follows it")
	mustReplayOneMessage(t, "--store", "nats://"+addr)

	node.stop()
	m.until("the new store is gone", func() bool { return m.metric("halley_comet_store_up") == "0" })
	mustPrint(t, `{"messages":1}`, "store-restore", "--json", "--replace", dir)
	m.until("the old store is open", func() bool { return m.metric("halley_comet_store_up") == "1" })
}

func TestCometThatCannotFollowAMoveSaysSo(t *testing.T) {
	t.Parallel()
	m, dir := serveOneMessage(t)
	mustPrint(t, "cannot follow it, because the new store has no URL", "store-move", dir, t.TempDir())
	m.says(m.stderr, "this comet cannot follow it")
	m.until("/readyz says that the log has moved", func() bool {
		status, body := m.get("/readyz")
		return status == http.StatusOK && strings.Contains(body, "the log has moved")
	})
}

func TestBackupOfAStoppedDirectory(t *testing.T) {
	t.Parallel()
	m, dir := serveOneMessage(t)
	m.stop()
	file, nodeFile := filepath.Join(t.TempDir(), "backup"), filepath.Join(dir, "halley-node")
	before := valueOf(os.Stat(dir)).ModTime() // a node would add its socket
	mustPrint(t, "messages:   1\n", "store-backup", dir, file)
	if after := valueOf(os.Stat(dir)).ModTime(); !after.Equal(before) {
		t.Errorf("the directory was changed at %v", after)
	}

	if err := os.WriteFile(nodeFile, []byte("node a of a, b, c\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if c := finish(t, "store-backup", dir, file); c.wait() == cli.ExitDone || !strings.Contains(c.stderr.String(), "is not replaced") {
		t.Errorf("one of three nodes over an earlier backup: got the status %d and %q", c.wait(), c.stderr)
	}
	if c := finish(t, "store-backup", dir, file+"2"); c.wait() != cli.ExitDone || !strings.Contains(c.stderr.String(), "only the other nodes have") {
		t.Errorf("one of three nodes into a new file: got the status %d and %q", c.wait(), c.stderr)
	}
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

// This is not parallel, because signals belong to the whole process.
func TestStoreCommandsOutliveTheirTerminal(t *testing.T) {
	caught := make(chan os.Signal, 1)
	signal.Notify(caught, syscall.SIGHUP, syscall.SIGPIPE) // From here on they are not ignored.
	defer signal.Stop(caught)
	finish(t, "store-erase", written(t, "notes", "no backup"), "--user", "ann")
	if hangUp, pipe := signal.Ignored(syscall.SIGHUP), signal.Ignored(syscall.SIGPIPE); !hangUp || !pipe {
		t.Errorf("SIGHUP is ignored: %t, and SIGPIPE: %t, want both", hangUp, pipe)
	}
}
