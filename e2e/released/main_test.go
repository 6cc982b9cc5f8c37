//go:build e2e

// Package released holds today's tree against the lists of testdata/released: what the last release offered to programs,
// scripts, dashboards and filters of logs, and what must therefore go on working.
//
//	api.txt       what the packages export, with types
//	flags.txt     flags with a value that they take, and their variables
//	keys.txt      keys of the configuration files, likewise
//	exits.txt     command lines, and the exit status of each
//	metrics.txt   metrics with their labels
//	admin.txt     routes of the admin listeners, and the fields of what they answer; those of the access log
//	logs.txt      what a cloud logs of its main events: level, message and fields
//
// Everything on a list is still there and of the same type. More may be there. What was wrong in the release, and is
// otherwise now on purpose, stands in exceptions.txt with the reason. After a release the lists are made anew from a
// checkout of it, whose path is absolute:
//
//	git worktree add /tmp/release COMMIT
//	go test -tags e2e ./e2e/released -update=/tmp/release
package released

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

var update = flag.String("update", "", "write the lists anew from the checkout of a release in this `directory`")

func TestMain(m *testing.M) {
	flag.Parse()
	proc.Source = *update
	proc.Main(m)
}

// source is the tree that is looked at: this one, or that of a release.
func source(t *testing.T) string {
	t.Helper()
	if *update != "" {
		return *update
	}
	return root(t)
}

func root(t *testing.T) string {
	t.Helper()
	dir, err := proc.Root()
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func path(t *testing.T, list string) string {
	t.Helper()
	return filepath.Join(root(t), "testdata", "released", list)
}

// read returns the lines of a list.
func read(t *testing.T, list string) []string {
	t.Helper()
	text, err := os.ReadFile(path(t, list))
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	if lines[0] == "" {
		t.Fatalf("%s is empty", list)
	}
	return lines
}

// write replaces a list.
func write(t *testing.T, list string, lines []string) {
	t.Helper()
	lines = slices.Clone(lines)
	slices.Sort(lines)
	if err := os.WriteFile(path(t, list), []byte(strings.Join(slices.Compact(lines), "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}

// complain fails the test for a line of a list that holds no more, unless it is an exception.
func complain(t *testing.T, list, line, why string) {
	t.Helper()
	if !excepted(t, list, line) {
		t.Errorf("%s: %s\n\t%s", list, line, why)
	}
}

// excepted looks for "LIST: LINE" in exceptions.txt, where the reasons are comments above.
func excepted(t *testing.T, list, line string) bool {
	t.Helper()
	return slices.Contains(read(t, "exceptions.txt"), list+": "+line)
}

// An exception says why, in the line above, and has a line of a list that it is about.
func TestExceptions(t *testing.T) {
	lines := read(t, "exceptions.txt")
	for i, line := range lines {
		if strings.HasPrefix(line, "#") {
			continue
		}
		if i == 0 || !strings.HasPrefix(lines[i-1], "#") {
			t.Errorf("no reason stands above %s", line)
		}
		list, what, _ := strings.Cut(line, ": ")
		if !slices.Contains(read(t, list), what) {
			t.Errorf("not on the list: %s", line)
		}
	}
}
