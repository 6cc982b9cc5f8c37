package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/program/cli"
)

func TestStoreRestore(t *testing.T) {
	t.Parallel()
	dir, ofThree := t.TempDir(), t.TempDir()
	args := []string{"--listen", "127.0.0.1:0", "--durable-channels", "/d", "--store-dir", dir}
	first := serve(t, args...)
	if c := finish(t, "pub", "http://"+first.Listen+"/cometd", "/d", `"kept"`); c.wait() != cli.ExitDone {
		t.Fatal(c.stderr)
	}
	first.stop()
	if c := finish(t, "store-restore", dir); c.wait() != cli.ExitDone {
		t.Fatal(c.stderr)
	}
	second := serve(t, args...)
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
