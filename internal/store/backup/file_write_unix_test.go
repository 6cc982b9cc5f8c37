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
