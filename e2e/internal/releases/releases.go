// Package releases reads testdata/released/releases.txt, and builds the releases on that list from the git history.
// The file's last line decides which release all tests take for the last one.
package releases

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

// Release is a line of releases.txt.
type Release struct {
	Version, Commit string

	root string // the directory of this tree
}

var releaseLine = regexp.MustCompile(`^(\d+\.\d+\.\d+) ([0-9a-f]{40})$`)

// Read returns the lines of releases.txt, the oldest first. There is at least one.
func Read() ([]Release, error) {
	root, err := proc.Root()
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(filepath.Join(root, "testdata", "released", "releases.txt"))
	if err != nil {
		return nil, err
	}
	var all []Release
	for line := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n") {
		m := releaseLine.FindStringSubmatch(line)
		if m == nil {
			return nil, fmt.Errorf("releases.txt: got %q, want a version and the 40 digits of its commit", line)
		}
		all = append(all, Release{Version: m[1], Commit: m[2], root: root})
	}
	return all, nil
}

// Last returns the last release.
func Last(t testing.TB) Release {
	t.Helper()
	all, err := Read()
	if err != nil {
		t.Fatal(err)
	}
	return all[len(all)-1]
}

// Fixture returns the path of a file or directory that is kept from the release, such as halley.js.
func (r Release) Fixture(name string) string {
	return filepath.Join(r.root, "testdata", "released", r.Version, name)
}

var changelogHeading = regexp.MustCompile(`(?m)^## (\S+)`)

// ChangelogVersions returns the headings of a tree's changelog, the newest first. There is at least one.
func ChangelogVersions(tree string) ([]string, error) {
	text, err := os.ReadFile(filepath.Join(tree, "CHANGELOG.md"))
	if err != nil {
		return nil, err
	}
	var versions []string
	for _, m := range changelogHeading.FindAllStringSubmatch(string(text), -1) {
		versions = append(versions, m[1])
	}
	if len(versions) == 0 {
		return nil, fmt.Errorf("the changelog in %s has no version", tree)
	}
	return versions, nil
}
