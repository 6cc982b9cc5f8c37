package engine

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// claimWithoutPrivileges claims a directory on a thread for which permissions hold, also if the tests run as root.
func claimWithoutPrivileges(dir string) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so that the thread ends with the goroutine
		var none [2]unix.CapUserData
		if err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0]); err != nil {
			result <- err
			return
		}
		claim, err := claimDir(dir, "a role")
		if err == nil {
			err = release(claim)
		}
		result <- err
	}()
	return <-result
}

func TestFilesOfAnotherUserAreExplained(t *testing.T) {
	t.Parallel()
	for name, wantRefusal := range map[string]bool{
		nodeFile:                                  true,
		streamsDir + "/halley-default/meta.inf":   true,
		streamsDir + "/halley-default/msgs/1.blk": true,
		"lost+found/1":                            false,
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o400)); err != nil {
			t.Fatal(err)
		}
		err := claimWithoutPrivileges(dir)
		isExplained := err != nil && strings.Contains(err.Error(), path) && strings.Contains(err.Error(), "chown -R")
		if wantRefusal && !isExplained {
			t.Errorf("%s: got %v, want an error with the file and a chown command", name, err)
		} else if !wantRefusal && err != nil {
			t.Errorf("%s: got %v, want no error", name, err)
		}
	}
}

func TestDirectoryIsFreeAlthoughAChildProcessSharesItsLock(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for range 2 {
		claim, err := claimDir(dir, "a role")
		if err != nil {
			t.Fatal(err)
		}
		inherited, err := unix.Dup(int(claim.Fd())) // A child has such a copy until it runs its program.
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { unix.Close(inherited) })
		if err := release(claim); err != nil {
			t.Fatal(err)
		}
	}
}
