//go:build unix

package main

import (
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/halleycomet/halley/internal/program/cli"
)

func TestBackupPassesThroughStandardStreams(t *testing.T) {
	t.Parallel()
	_, dir := serveOneMessage(t)
	made := finish(t, "store-backup", dir, "-")
	if made.wait() != cli.ExitDone || made.stderr.String() != "" {
		t.Fatalf("got the status %d and %q, want a silent success", made.wait(), made.stderr)
	}
	whole, restored := made.stdout.String(), t.TempDir()
	if c := finish(t, "store-backup", "--json", dir, "-"); !strings.Contains(c.stderr.String(), `"messages":1`) {
		t.Errorf("got %q on the standard error, want the result as JSON", c.stderr)
	}
	if c := start(t, nil, strings.NewReader(whole), "store-check", "-"); c.wait() != cli.ExitDone || !strings.Contains(c.stdout.String(), "messages:   1") {
		t.Errorf("the check gives the status %d, %q and %q", c.wait(), c.stdout, c.stderr)
	}
	for _, args := range [][]string{{"store-check", "-"}, {"store-restore", restored, "-"}} {
		c := start(t, nil, strings.NewReader(whole[:len(whole)-1]), args...)
		if c.wait() == cli.ExitDone || !strings.Contains(c.stderr.String(), "standard input: the file is cut") {
			t.Errorf("%v of a cut stream gives the status %d and %q", args, c.wait(), c.stderr)
		}
	}
	if files := valueOf(os.ReadDir(restored)); len(files) > 0 {
		t.Errorf("the cut stream has left %v", files)
	}
	if c := start(t, nil, strings.NewReader(whole), "store-restore", restored, "-"); c.wait() != cli.ExitDone {
		t.Fatal(c.stderr)
	}
	mustReplayOneMessage(t, "--store-dir", restored)
}

func TestBackupPassesThroughANamedPipe(t *testing.T) {
	t.Parallel()
	_, dir := serveOneMessage(t)
	pipe, restored := filepath.Join(t.TempDir(), "pipe"), filepath.Join(t.TempDir(), "new")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, reader := range [][]string{{"store-check", pipe}, {"store-restore", restored, pipe}} {
		writer := start(t, nil, nil, "store-backup", dir, pipe)
		mustPrint(t, "messages:   1", reader...)
		if writer.wait() != cli.ExitDone {
			t.Fatal(writer.stderr)
		}
	}
	mustReplayOneMessage(t, "--store-dir", restored)
}

func TestCommandThatWaitsForItsInputCanBeInterrupted(t *testing.T) {
	t.Parallel()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	if c := start(t, nil, r, "store-check", "-"); c.stop() == cli.ExitDone || !strings.Contains(c.stderr.String(), "interrupted") {
		t.Errorf("got the status %d and %q, want an interruption", c.wait(), c.stderr)
	}
}

// It is not parallel, since the handling of signals is that of the whole process.
func TestCommandThatClosesTheLogOutlastsItsTerminal(t *testing.T) {
	fatal := []os.Signal{syscall.SIGHUP, syscall.SIGPIPE}
	for _, args := range [][]string{{"store-restore", t.TempDir()}, {"store-move", t.TempDir(), t.TempDir()}, {"store-erase", t.TempDir(), "--user", "ann"}} {
		earlier := make(chan os.Signal, 1)
		signal.Notify(earlier, fatal...) // This undoes what earlier commands have set.
		signal.Stop(earlier)
		finish(t, args...).wait()
		for _, s := range fatal {
			if !signal.Ignored(s) {
				t.Errorf("%s would die of the signal %q", args[0], s)
			}
		}
	}
}

func TestStandardOutputIsKnownByItsOtherNames(t *testing.T) {
	t.Parallel()
	path, link := written(t, "output", ""), filepath.Join(t.TempDir(), "stdout")
	f := valueOf(os.Open(path))
	defer f.Close()
	if err := os.Symlink(path, link); err != nil || !isStandardOutput(link, f) || isStandardOutput(written(t, "other", ""), f) {
		t.Errorf("only the link is the standard output; the error is %v", err)
	}
}
