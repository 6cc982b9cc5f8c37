package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/test/testenv"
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
	mustPrint(t, `{"erased":1,"without_author":0,"files_verified":true,"damaged_removed":false,"unmatched":[]}`, "store-erase", file, "--channel", "/**", "--json")
	mustPrint(t, "messages:   0\n", "store-check", file)
}

func TestStoreEraseAccountsForEachEntryInSeveralBackups(t *testing.T) {
	t.Parallel()
	dir, older, newer := t.TempDir(), filepath.Join(t.TempDir(), "older"), filepath.Join(t.TempDir(), "newer")
	withToken := []string{"HALLEY_API_TOKEN=" + apiToken}
	m := &served{Listen: testenv.Addr(t)}
	m.command = start(t, withToken, nil, "serve", "--listen", m.Listen, "--durable-channels", "/d", "--store-dir", dir, "--rules-file", testenv.OpenRules(t))
	m.says(m.stderr, "store reached")
	publish := func(flags ...string) {
		args := append([]string{"pub", "--timeout", patience.String(), "http://" + m.Listen + "/cometd", "/d", "1"}, flags...)
		if c := start(t, withToken, nil, args...); c.wait() != cli.ExitDone {
			t.Fatalf("%q: %s", flags, c.stderr)
		}
	}
	publish("--sender", "ann")
	publish("--api")
	mustPrint(t, "", "store-backup", dir, older)
	publish("--sender", "bob")
	mustPrint(t, "", "store-backup", dir, newer)

	if c := finish(t, "store-erase", older, dir, "--user", "ann"); c.wait() != cli.ExitUsage || !strings.Contains(c.stderr.String(), "is not a file") {
		t.Errorf("a backup and a store: got the status %d and %q", c.wait(), c.stderr)
	}
	args := []string{"store-erase", newer, older, "--user", "\ufeffann\r", "--user", "bob\r", "--user", "Bob"}
	mustPrint(t, "erased: 3. Nothing was changed.\nNo message was found for --user \"Bob\".\nRemaining messages without an author or a sender: 2.", append(args, "--dry-run")...)
	mustPrint(t, `{"erased":3,"without_author":2,"files_verified":true,"damaged_removed":false,"unmatched":["--user \"Bob\""]}`, append(args, "--json")...)
	mustPrint(t, "messages:   1\n", "store-check", older)
	mustPrint(t, "messages:   1\n", "store-check", newer)

	if c := finish(t, "store-erase", older, written(t, "notes", "no backup"), "--user", "ann"); c.wait() != cli.ExitFailed || c.stdout.String() != "" {
		t.Errorf("a file that is no backup: got the status %d and %q", c.wait(), c.stdout)
	}
}
