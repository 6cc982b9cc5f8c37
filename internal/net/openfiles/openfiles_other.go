//go:build !unix

package openfiles

// Limit returns 0, because the limit is unknown on this system.
func Limit() int { return 0 }

// AtLeast returns 0, because open files cannot be counted on this system.
func AtLeast() int { return 0 }
