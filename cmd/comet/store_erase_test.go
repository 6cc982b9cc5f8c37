package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/program/cli"
)

// The comet has both messages in its memory.
func TestStoreErase(t *testing.T) {
	t.Parallel()
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "backup")
	m := serveDurably(t, "--listen", "127.0.0.1:0", "--durable-channels", "/d", "--store-dir", dir)
	publish := func(data string) {
		mustPrint(t, "", "pub", "--timeout", patience.String(), "http://"+m.Listen+"/cometd", "/d", data)
	}
	publish(`"private"`)
	mustPrint(t, "", "store-backup", dir, file)
	for want, flags := range map[string][]string{
		"name the messages": nil, "is not a channel": {"--channel", "d/*"}, "is not a position": {"--position", "0"}, "is empty": {"--user", ""},
	} {
		if c := finish(t, append([]string{"store-erase", dir}, flags...)...); c.wait() != cli.ExitUsage || !strings.Contains(c.stderr.String(), want) {
			t.Errorf("%q: got the status %d and %q", flags, c.wait(), c.stderr)
		}
	}
	mustPrint(t, "would be erased: 1.", "store-erase", dir, "--channel", "/*", "--dry-run")
	mustPrint(t, "erased: 1.\nNo file of the store has", "store-erase", dir, "--channel", "/d", "--user", "nobody")
	publish(`"kept"`)
	if answer := m.replayed(); strings.Contains(answer, "private") || !strings.Contains(answer, "kept") {
		t.Error(answer)
	}
	mustPrint(t, `{"erased":1,"files_verified":true,"damaged_removed":false}`, "store-erase", file, "--channel", "/**", "--json")
	mustPrint(t, "messages:   0\n", "store-check", file)
}
