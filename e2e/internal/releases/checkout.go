package releases

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

var errNoHistory = errors.New("building a release needs git and the whole history; in a shallow clone, run git fetch --unshallow")

// MustCheckOut is like [Release.CheckOut], and skips the test if this clone lacks the history.
func (r Release) MustCheckOut(t *testing.T) (src, bin string) {
	t.Helper()
	src, bin, err := r.CheckOut()
	if errors.Is(err, errNoHistory) {
		testenv.Lacks(t, "history", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return src, bin
}

// CheckOut returns the directories with the release's sources and programs. They are built once, and then kept in the
// user's cache directory.
func (r Release) CheckOut() (src, bin string, err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", "", err
	}
	cache = filepath.Join(cache, "halley-ci", "releases")
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", "", err
	}
	dir := filepath.Join(cache, r.Commit)
	unlock, err := proc.Lock(dir + ".lock")
	if err != nil {
		return "", "", err
	}
	defer unlock()
	if _, err := os.Stat(filepath.Join(dir, "bin")); err != nil {
		if err := r.build(dir); err != nil {
			return "", "", fmt.Errorf("release %s: %w", r.Version, err)
		}
	}
	// The go command matches the paths of an overlay literally.
	if src, err = filepath.EvalSymlinks(filepath.Join(dir, "src")); err != nil {
		return "", "", err
	}
	return src, filepath.Join(dir, "bin"), r.checkVersion(src)
}

// build fills dir with src and bin. The directory bin appears last, so an interrupted build is repeated.
func (r Release) build(dir string) error {
	if _, err := output(r.root, "git", "cat-file", "-e", r.Commit); err != nil {
		if shallow, _ := output(r.root, "git", "rev-parse", "--is-shallow-repository"); shallow != "false" {
			return errNoHistory
		}
		return fmt.Errorf("the commit in releases.txt is not in this repository: %w", err)
	}
	src, archive, unfinished := filepath.Join(dir, "src"), filepath.Join(dir, "src.tar"), filepath.Join(dir, "unfinished")
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(src, 0o755)); err != nil {
		return err
	}
	defer os.Remove(archive)
	if _, err := output(r.root, "git", "archive", "--output", archive, r.Commit); err != nil {
		return err
	}
	if _, err := output(src, "tar", "-xf", archive); err != nil {
		return err
	}
	if _, err := output(src, "go", "build", "-buildvcs=false", "-o", unfinished+"/", "./cmd/balancer", "./cmd/comet"); err != nil {
		return err
	}
	return os.Rename(unfinished, filepath.Join(dir, "bin"))
}

// checkVersion catches a wrong commit in releases.txt.
func (r Release) checkVersion(src string) error {
	versions, err := ChangelogVersions(src)
	if err != nil {
		return err
	}
	if got := versions[0]; got != r.Version {
		return fmt.Errorf("the changelog of commit %s: got version %s, want %s as in releases.txt", r.Commit, got, r.Version)
	}
	return nil
}

// output runs a command in a directory and returns what it printed.
func output(dir, name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return strings.TrimSpace(string(out)), nil
}
