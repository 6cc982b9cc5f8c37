//go:build unix

package main

import (
	"os"
	"syscall"
	"testing"
)

// It is not parallel, since the signal reaches every comet of this process.
func TestSIGHUPIsIgnored(t *testing.T) {
	server := lone(t)
	if err := syscall.Kill(os.Getpid(), syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	server.says(server.stderr, "ignored SIGHUP")
	if got := finish(t, "pub", "--timeout", patience.String(), server.URL, "/a", "1"); got.status != 0 {
		t.Errorf("status %d: %s", got.status, got.stderr)
	}
}
