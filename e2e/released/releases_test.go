//go:build e2e

package released

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/releases"
)

// release is a line of releases.txt.
type release struct{ releases.Release }

const firstRelease = "0.1.0"

// These releases were the first to store something of a kind.
const (
	firstWithTicketKeys    = "0.2.0"
	firstWithStore         = "0.3.0"
	firstWithRestore       = "0.4.0"
	firstWithGeneratedKeys = "0.4.0"
)

func lastRelease() release { return release{recorded[len(recorded)-1]} }

// programs returns the release's programs. It skips the test if they cannot be built for lack of the history.
func (r release) programs(t *testing.T) programs {
	t.Helper()
	_, bin := r.MustCheckOut(t)
	return programs{version: r.Version, path: func(name string) string { return filepath.Join(bin, name) }}
}

// forEachRelease runs a parallel subtest for the given release and for each later one in releases.txt.
func forEachRelease(t *testing.T, first string, test func(*testing.T, release)) {
	t.Helper()
	from := slices.IndexFunc(recorded, func(r releases.Release) bool { return r.Version == first })
	if from < 0 {
		t.Fatalf("releases.txt has no release %s", first)
	}
	for _, r := range recorded[from:] {
		t.Run(r.Version, func(t *testing.T) {
			t.Parallel()
			test(t, release{r})
		})
	}
}

// fixture returns the path of a file or directory that the release's programs wrote. If it is missing, -update has
// record create it. An existing fixture is never recorded again.
func (r release) fixture(t *testing.T, name string, record func(path string)) string {
	t.Helper()
	path := r.Fixture(name)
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

// The changelog's first heading is the version in development, and its second is the last release. So this test fails
// as soon as a new heading is added, until that release has been recorded.
func TestLastReleaseIsRecorded(t *testing.T) {
	t.Parallel()
	// The tests of the browser client load this copy, so that they do not need the git history.
	lastRelease().fixture(t, "halley.js", func(path string) {
		script, err := os.ReadFile(filepath.Join(source, "comet", "js", "halley.js"))
		must(t, err)
		must(t, os.WriteFile(path, script, 0o644))
	})
	if *update {
		return
	}
	const fix = "follow the steps after a release in testdata/released/README.md"
	versions, err := releases.ChangelogVersions(root)
	must(t, err)
	want := lastRelease().Version
	if slices.Index(versions, want) != 1 {
		t.Fatalf("releases.txt is stale: got %s in its last line, want the second of %q as in CHANGELOG.md; %s", want, versions, fix)
	}
	for _, list := range lists {
		if got := readLines(t, list)[0]; got != versionPrefix+want {
			t.Errorf("%s is stale: got the first line %q, want %q; %s", list, got, versionPrefix+want, fix)
		}
	}
}
