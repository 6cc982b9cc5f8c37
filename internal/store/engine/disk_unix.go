//go:build linux || darwin || freebsd

package engine

import "golang.org/x/sys/unix"

// measureDisk returns the bytes of the file system that holds dir, and how many more a user other than root may write.
func measureDisk(dir string) (size, free float64, err error) {
	var fs unix.Statfs_t
	err = unix.Statfs(dir, &fs)
	return float64(fs.Blocks) * float64(fs.Bsize), float64(fs.Bavail) * float64(fs.Bsize), err
}
