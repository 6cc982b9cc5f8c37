//go:build e2e

// Package released checks the promise of docs/reference/upgrade.md. What the last release offered to programs, scripts
// and dashboards still works, unless the changelog gives the upgrade step. What any release stored can still be read.
//
// With the tag e2e, the tests compare this tree with the lists and fixtures in testdata/released. They also build the last
// release from the git history, and upgrade a cluster from it under traffic. The tag full adds further mixed clusters.
// testdata/released/README.md describes the files, and how -update regenerates them after a release.
package released

import (
	"flag"
	"log"
	"path/filepath"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/releases"
)

var update = flag.Bool("update", false, "regenerate the lists from the last release in releases.txt, and record missing fixtures")

var (
	// root is the directory of this tree.
	root string
	// source is the tree that the lists are compared with: this one, or with -update that of the last release.
	source string
	// recorded are the lines of releases.txt, the oldest first.
	recorded []releases.Release
)

func TestMain(m *testing.M) {
	flag.Parse()
	if err := setUp(); err != nil {
		log.Fatal(err)
	}
	proc.Main(m)
}

func setUp() (err error) {
	if root, err = proc.Root(); err != nil {
		return err
	}
	if recorded, err = releases.Read(); err != nil {
		return err
	}
	source = root
	if *update {
		source, proc.Prebuilt, err = lastRelease().CheckOut()
	}
	return err
}

// testdata returns the path of a file in testdata/released.
func testdata(names ...string) string {
	return filepath.Join(root, "testdata", "released", filepath.Join(names...))
}

// await waits for a condition. If it never holds, the test goes on, so that the lists can name what is missing.
// With -update that is an error, because the new lists would be incomplete.
func await(t *testing.T, what string, condition func() bool) {
	t.Helper()
	deadline, again := time.After(proc.Patience), time.NewTicker(20*time.Millisecond)
	defer again.Stop()
	for !condition() {
		select {
		case <-again.C:
		case <-deadline:
			t.Logf("not within %v: %s", proc.Patience, what)
			if *update {
				t.Fail()
			}
			return
		}
	}
}

// must ends the test if a step of its preparation has failed.
func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
