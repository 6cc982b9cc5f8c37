//go:build unix

package chaos

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// Killing a command also kills its children.
func TestAKilledCommandLeavesNothing(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- Command("sleep 600 >"+pipe+"; true").run(ctx, func(string) {}, time.Millisecond) }()
	f, err := os.Open(pipe) // once the shell has started the child
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	cancel()
	if err := <-ended; err == nil {
		t.Error("it was not killed")
	}
	if _, err := io.ReadAll(f); err != nil { // EOF means that the child has ended
		t.Error(err)
	}
}
