//go:build !unix

package crowd

// FreeDescriptors knows of no limit here.
func FreeDescriptors() (int, bool) { return 0, false }
