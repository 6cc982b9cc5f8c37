//go:build unix

package backup

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func writeFixture(t *testing.T, path string) {
	t.Helper()
	f := must(Open(t.Context(), fixture+".backup", noProgress))
	defer f.Close()
	_, err := writeFile(path, f.contents, noProgress)
	mustDo(t, err)
	if s, err := checkFile(path, noProgress); err != nil || s.Messages != f.Messages {
		t.Fatalf("got %+v and the error %v, want %d messages", s, err, f.Messages)
	}
}

func TestBackupRemovesOnlyAbandonedPartialFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, age := range map[string]time.Duration{partialPrefix + "killed": day, partialPrefix + "running": time.Minute, "notes": day} {
		path := filepath.Join(dir, name)
		mustDo(t, errors.Join(os.WriteFile(path, nil, 0o600), os.Chtimes(path, time.Time{}, time.Now().Add(-age))))
	}
	writeFixture(t, filepath.Join(dir, "backup"))
	var got []string
	for _, entry := range must(os.ReadDir(dir)) {
		got = append(got, entry.Name())
	}
	if want := []string{partialPrefix + "running", "backup", "notes"}; !slices.Equal(got, want) {
		t.Errorf("got the files %q, want %q", got, want)
	}
}

func TestBackupFollowsALink(t *testing.T) {
	t.Parallel()
	file, link := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "latest")
	mustDo(t, errors.Join(os.WriteFile(file, nil, 0o600), os.Symlink(file, link)))
	writeFixture(t, link)
	must(checkFile(file, noProgress))
}

// For a user other than root, neither a partial file nor a rename is possible in this folder.
func TestBackupReplacesAFileInAFolderThatIsNotWritable(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "backup")
	mustDo(t, errors.Join(os.WriteFile(file, nil, 0o600), os.Chmod(dir, 0o100)))
	defer os.Chmod(dir, 0o700)
	writeFixture(t, file)
}

func TestFileThatCannotBeSyncedIsClosedWithoutAnError(t *testing.T) {
	t.Parallel()
	r, w, err := os.Pipe()
	mustDo(t, err)
	defer r.Close()
	mustDo(t, syncAndClose(w))
}

func TestRootGivesItsBackupToTheUserOfTheNightlyJob(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "root")
	const user = 65534
	for _, owned := range []string{".", "backup"} {
		dir := t.TempDir()
		file := filepath.Join(dir, "backup")
		mustDo(t, errors.Join(os.WriteFile(file, nil, 0o600), os.Chown(filepath.Join(dir, owned), user, user)))
		writeFixture(t, file)
		if got := must(os.Stat(file)).Sys().(*syscall.Stat_t).Uid; got != user {
			t.Errorf("the user %d owned %q, and the backup belongs to %d", user, owned, got)
		}
	}
}

// Kubernetes gives a job its volume in this way.
func TestRootSharesItsBackupWithTheGroupThatWritesTheFolder(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "root")
	const group = 65534
	for mode, want := range map[os.FileMode]os.FileMode{0o775: 0o640, 0o755: 0o600} {
		dir := t.TempDir()
		file := filepath.Join(dir, "backup")
		mustDo(t, errors.Join(os.Chown(dir, 0, group), os.Chmod(dir, mode)))
		writeFixture(t, file)
		if info := must(os.Stat(file)); info.Mode() != want || (info.Sys().(*syscall.Stat_t).Gid == group) != (want == 0o640) {
			t.Errorf("in a folder of the mode %v, the backup has %+v, want the mode %v", mode, info.Sys(), want)
		}
	}
}

func TestEarlierBackupIsNotOverwrittenOnAFullDisk(t *testing.T) {
	t.Parallel()
	for cause, want := range map[syscall.Errno]bool{syscall.ENOSPC: false, syscall.EDQUOT: false, syscall.EIO: false, syscall.ENOSYS: true, syscall.EBUSY: true} {
		if got := isRefusal(&os.LinkError{Err: cause}); got != want {
			t.Errorf("after %q, the backup is copied over the earlier one: %t, want %t", cause, got, want)
		}
	}
}
