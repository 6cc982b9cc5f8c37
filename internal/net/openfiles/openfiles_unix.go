//go:build unix

package openfiles

import "golang.org/x/sys/unix"

// Limit returns how many files the process may open, or 0 if there is no limit. Go raises the soft limit to the hard
// limit at startup.
func Limit() int {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil || limit.Cur > 1<<30 {
		return 0
	}
	return int(limit.Cur)
}

// AtLeast returns a number of files that the process is certain to have open. It takes constant time, because the
// system gives out the lowest free descriptor: all below that one are in use.
func AtLeast() int {
	fd, err := unix.FcntlInt(uintptr(unix.Stderr), unix.F_DUPFD_CLOEXEC, 0)
	switch {
	case err == unix.EMFILE:
		return Limit()
	case err != nil:
		return 0
	}
	unix.Close(fd)
	return fd
}
