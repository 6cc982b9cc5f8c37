//go:build e2e

package released

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// lists are the files that -update regenerates.
var lists = []string{
	"admin.txt", "api.txt", "commands.txt", "exits.txt", "flags.txt", "httpapi.txt", "keys.txt", "logs.txt", "metrics.txt",
}

// versionPrefix begins the first line of a list, which names the release that the list was generated from.
const versionPrefix = "# Halley "

func readLines(t *testing.T, file string) []string {
	t.Helper()
	text, err := os.ReadFile(testdata(file))
	must(t, err)
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

// read returns the entries of a list.
func read(t *testing.T, list string) []string {
	t.Helper()
	lines := slices.DeleteFunc(readLines(t, list), isComment)
	if len(lines) == 0 {
		t.Fatalf("%s is empty", list)
	}
	return lines
}

func isComment(line string) bool { return strings.HasPrefix(line, "#") }

// write replaces a list.
func write(t *testing.T, list string, lines []string) {
	t.Helper()
	lines = slices.Compact(slices.Sorted(slices.Values(lines)))
	text := versionPrefix + lastRelease().Version + "\n" + strings.Join(lines, "\n") + "\n"
	must(t, os.WriteFile(testdata(list), []byte(text), 0o644))
}

// extend writes a release's entries to a list. It keeps an earlier entry unless the release has one with the same name,
// or it is an exception. So a former name stays on the list when the help no longer shows it.
func extend(t *testing.T, list string, lines []string, nameOf func(line string) string) {
	t.Helper()
	named := map[string]bool{}
	for _, line := range lines {
		named[nameOf(line)] = true
	}
	for _, line := range readLines(t, list) {
		if !isComment(line) && !named[nameOf(line)] && !excepted(t, list, line) {
			lines = append(lines, line)
		}
	}
	write(t, list, lines)
}

// wholeLine and firstWords tell [extend] which part of an entry is its name.
func wholeLine(line string) string { return line }

func firstWords(n int) func(string) string {
	return func(line string) string { return strings.Join(strings.Fields(line)[:n], " ") }
}

// complain fails the test for an entry that no longer holds, unless it is an exception.
func complain(t *testing.T, list, line, why string) {
	t.Helper()
	if !excepted(t, list, line) {
		t.Errorf("this was released and must keep working (see testdata/released/README.md):\n%s: %s\n\t%s", list, line, why)
	}
}

// excepted looks for "LIST: LINE" in exceptions.txt.
func excepted(t *testing.T, list, line string) bool {
	t.Helper()
	return slices.Contains(readLines(t, "exceptions.txt"), list+": "+line)
}

// An exception is a break that users must be told of. So it names an entry of a list, and the comment above its group
// quotes the upgrade step from the changelog's first section. Settings files are stored data, and have no exceptions.
func TestExceptions(t *testing.T) {
	if *update {
		t.Skip("the lists are being written")
	}
	t.Parallel()
	changelog, err := os.ReadFile(filepath.Join(root, "CHANGELOG.md"))
	must(t, err)
	firstSection := strings.Split(string(changelog), "\n## ")[1]
	step := ""
	for _, line := range readLines(t, "exceptions.txt") {
		if isComment(line) {
			step = strings.TrimPrefix(line, "# ")
			continue
		}
		if step == "" || !strings.Contains(firstSection, step) {
			t.Errorf("the changelog's first section lacks the words %q, which stand above %s", step, line)
		}
		list, entry, _ := strings.Cut(line, ": ")
		if list == "keys.txt" {
			t.Errorf("a stored settings file must still be read: %s", line)
		}
		if !slices.Contains(read(t, list), entry) {
			t.Errorf("remove this exception, whose entry is not on the list: %s", line)
		}
	}
}
