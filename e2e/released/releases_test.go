//go:build e2e

package released

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// release is a line of releases.txt.
type release struct{ version, commit string }

const firstRelease = "0.1.0"

// These releases introduced something that earlier ones cannot be tested for.
const (
	firstWithTicketKeys     = "0.2.0"
	firstWithStore          = "0.3.0"
	firstWithRestore        = "0.4.0"
	firstWithAffinityCookie = "0.4.0"
	firstWithGeneratedKeys  = "0.4.0"
)

var releaseLine = regexp.MustCompile(`^(\d+\.\d+\.\d+) ([0-9a-f]{40})$`)

func readReleases() ([]release, error) {
	text, err := os.ReadFile(testdata("releases.txt"))
	if err != nil {
		return nil, err
	}
	var all []release
	for line := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n") {
		m := releaseLine.FindStringSubmatch(line)
		if m == nil {
			return nil, fmt.Errorf("releases.txt: got %q, want a version and the 40 digits of its commit", line)
		}
		all = append(all, release{version: m[1], commit: m[2]})
	}
	return all, nil
}

func lastRelease() release { return releases[len(releases)-1] }

// forEachRelease runs a parallel subtest for the given release and for each later one.
func forEachRelease(t *testing.T, first string, test func(*testing.T, release)) {
	t.Helper()
	from := slices.IndexFunc(releases, func(r release) bool { return r.version == first })
	if from < 0 {
		t.Fatalf("releases.txt has no release %s", first)
	}
	for _, r := range releases[from:] {
		t.Run(r.version, func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}

// fixture returns the path of a file or directory that the release's programs wrote. If it is missing, -update has
// record create it. An existing fixture is never recorded again.
func (r release) fixture(t *testing.T, name string, record func(path string)) string {
	t.Helper()
	path := testdata(r.version, name)
	if _, err := os.Stat(path); err == nil {
		return path
	}
	if !*update {
		t.Fatalf("%s is missing; record it with -update, as testdata/released/README.md describes", path)
	}
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	record(path)
	return path
}

var changelogHeading = regexp.MustCompile(`(?m)^## (\S+)`)

// changelogVersions returns the headings of a tree's changelog, the newest first.
func changelogVersions(tree string) ([]string, error) {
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

// The changelog's first heading is the version in development, and all others have been released. So this test fails
// as soon as a new heading is added, until the lists have been regenerated.
func TestListsAreOfTheLastRelease(t *testing.T) {
	if *update {
		t.Skip("the lists are being written")
	}
	t.Parallel()
	const fix = "follow the steps after a release in testdata/released/README.md"
	versions, err := changelogVersions(root)
	must(t, err)
	want := versions[1:]
	var got []string
	for _, r := range slices.Backward(releases) {
		got = append(got, r.version)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("releases.txt is stale: got %q, want %q as in CHANGELOG.md; %s", got, want, fix)
	}
	for _, list := range lists {
		if got, want := readLines(t, list)[0], versionPrefix+want[0]; got != want {
			t.Errorf("%s is stale: got the first line %q, want %q; %s", list, got, want, fix)
		}
	}
}
