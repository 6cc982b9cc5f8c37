package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/store/logfiles"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestStoreRestore(t *testing.T) {
	t.Parallel()
	dir, ofThree := t.TempDir(), t.TempDir()
	args := []string{"--listen", "127.0.0.1:0", "--durable-channels", "/d", "--store-dir", dir}
	first := serveDurably(t, args...)
	if c := finish(t, "pub", "--timeout", patience.String(), "http://"+first.Listen+"/cometd", "/d", `"kept"`); c.wait() != cli.ExitDone {
		t.Fatal(c.stderr)
	}
	first.stop()
	if c := finish(t, "store-restore", dir); c.wait() != cli.ExitDone {
		t.Fatal(c.stderr)
	}
	second := serveDurably(t, args...)
	defer second.stop()
	if answer := second.replayed(); !strings.Contains(answer, `"payload":"kept"`) {
		t.Error(answer)
	}

	if err := os.WriteFile(filepath.Join(ofThree, "halley-node"), []byte("node a of a, b, c\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for arg, want := range map[string]string{t.TempDir(): "not the directory of a store", ofThree: "one of three", "http://a": "not a URL like"} {
		if c := finish(t, "store-restore", arg); c.wait() == cli.ExitDone || !strings.Contains(c.stderr.String(), want) {
			t.Errorf("%s: %s", arg, c.stderr)
		}
	}
}

func TestRestoreOfAnOldDirectorySaysToRaiseTheLimit(t *testing.T) {
	t.Parallel()
	m, dir := serveOneMessage(t)
	m.stop()
	// A real limit would have to pass first, and the message might expire before the stop.
	stream := logfiles.Open(filepath.Join(streamsFolder(dir), "halley-default"), false)
	path := filepath.Join(streamsFolder(dir), "halley-default", "meta.inf")
	meta := bytes.Replace(valueOf(stream.ReadMeta()), []byte(`"max_age":86400000000000`), []byte(`"max_age":1`), 1)
	if err := errors.Join(os.WriteFile(path, meta, 0o600), os.Chtimes(path, time.Time{}, time.Now().Add(time.Minute))); err != nil {
		t.Fatal(err)
	}
	c := finish(t, "store-restore", dir)
	if c.wait() != cli.ExitDone || !strings.Contains(c.stdout.String(), "has 1 messages") || !strings.Contains(c.stderr.String(), "raise that setting") {
		t.Errorf("got the status %d, %q and %q", c.wait(), c.stdout, c.stderr)
	}
}

func TestRootDoesNotRestoreTheStoreOfAnotherUser(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "root")                              // Only root can give a file to another user.
	for _, owned := range []string{"halley-node", "."} { // after root has unpacked a backup, only the directory is the user's
		dir := t.TempDir()
		if err := errors.Join(os.WriteFile(filepath.Join(dir, "halley-node"), nil, 0o600), os.Chown(filepath.Join(dir, owned), 65534, -1)); err != nil {
			t.Fatal(err)
		}
		c := finish(t, "store-restore", dir)
		if status, want := c.wait(), "chown -R"; status == cli.ExitDone || !strings.Contains(c.stderr.String(), want) {
			t.Errorf("%s: got status %d and %q, want a failure with %q", owned, status, c.stderr, want)
		}
		if files, _ := os.ReadDir(dir); len(files) != 1 {
			t.Errorf("%s: got the files %v, want only halley-node", owned, files)
		}
	}
}
