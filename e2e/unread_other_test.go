//go:build e2e && !linux

package e2e

// unread cannot be told here; the kill then comes at any moment, which is a weaker test.
func unread(string) error { return nil }
