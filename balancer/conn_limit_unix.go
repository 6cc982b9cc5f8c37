//go:build unix

package balancer

import "syscall"

// openFilesLimit returns how many files the process may open, or 0 if there is no limit. Go raises the
// soft limit to the hard limit at startup.
func openFilesLimit() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil || limit.Cur > 1<<30 {
		return 0
	}
	return int(limit.Cur)
}
