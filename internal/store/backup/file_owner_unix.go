//go:build unix

package backup

import (
	"os"
	"path/filepath"
	"syscall"
)

// chownLike keeps root from leaving a file at a path that the nightly job's user can neither restore nor replace. That user
// owns the earlier backup there, or else the folder.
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
}
