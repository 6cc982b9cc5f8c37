//go:build !unix

package balancer

// openFilesLimit returns 0: the limit is unknown on this system.
func openFilesLimit() int { return 0 }
