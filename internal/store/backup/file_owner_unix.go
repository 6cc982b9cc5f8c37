//go:build unix

package backup

import (
	"os"
	"path/filepath"
	"syscall"
)

// chownLike keeps root from leaving a file at a path that the nightly job's user can neither restore nor replace. That user
// owns the earlier backup there, or else the folder, or is in the folder's group.
func chownLike(f *os.File, path string) {
	if os.Geteuid() != 0 {
		return
	}
	for _, model := range []string{path, filepath.Dir(path)} {
		var stat syscall.Stat_t
		if syscall.Stat(model, &stat) == nil && stat.Uid != 0 {
			_ = f.Chown(int(stat.Uid), int(stat.Gid)) // a share may have no owners
			return
		}
	}
	var folder syscall.Stat_t
	isSharedFolder := syscall.Stat(filepath.Dir(path), &folder) == nil && folder.Gid != 0 && folder.Mode&syscall.S_IWGRP != 0
	if isSharedFolder && f.Chown(-1, int(folder.Gid)) == nil {
		_ = f.Chmod(0o640)
	}
}
