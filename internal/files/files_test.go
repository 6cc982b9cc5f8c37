package files

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// mustHoldOnly checks that path is the only entry of its folder, and a regular file with these contents and permissions.
func mustHoldOnly(t *testing.T, path, want string, mode fs.FileMode) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Fatalf("got the contents %q and the error %v, want %q", got, err, want)
	}
	if info, _ := os.Lstat(path); info.Mode() != mode {
		t.Errorf("got the mode %v, want %v", info.Mode(), mode)
	}
	if entries, _ := os.ReadDir(filepath.Dir(path)); len(entries) != 1 {
		t.Errorf("got the entries %v, want only the file", entries)
	}
}

func TestReplaceSetsTheModeAndFollowsNoLink(t *testing.T) {
	t.Parallel()
	for want, o := range map[fs.FileMode]ReplaceOptions{0o600: {}, 0o644: {Mode: 0o644, SkipsSync: true}} {
		target, path := filepath.Join(t.TempDir(), "target"), filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(target, []byte("former"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(target, path); err != nil {
			t.Fatal(err)
		}
		if err := Replace(path, []byte("new"), o); err != nil {
			t.Fatal(err)
		}
		mustHoldOnly(t, path, "new", want)
		mustHoldOnly(t, target, "former", 0o600)
	}
}

func TestReplaceReusesTheNamedDraftOfACrash(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	if err := os.WriteFile(filepath.Join(folder, "draft"), []byte("left by a crash"), 0o600); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(folder, "file")
	if err := Replace(path, []byte("new"), ReplaceOptions{NeedsFolderSync: true, DraftName: "draft"}); err != nil {
		t.Fatal(err)
	}
	mustHoldOnly(t, path, "new", 0o600)
}
