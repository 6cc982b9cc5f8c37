//go:build e2e

package java

import (
	"errors"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// Halley's client logs in at a CometD application with the ack extension, and gets a burst from it without delay.
func TestConnectLogsInAndGetsBursts(t *testing.T) {
	peer.Need(t, "java-server")
	peer.Need(t, "node9")
	root, err := proc.Root()
	if err != nil {
		t.Fatal(err)
	}
	clients := filepath.Join(root, "testdata", "clients")
	var url atomic.Pointer[string]
	proc.Start(t, proc.Spec{
		Name: "cometd", Path: "java", Dir: filepath.Join(clients, "java-server"),
		Args: []string{"-XX:TieredStopAtLevel=1", "-cp", "target/lib/*", "LoginServer.java"},
		OnLine: func(line string) {
			if strings.HasPrefix(line, "http://") {
				url.Store(&line)
			}
		},
	})
	proc.Until(t, 2*proc.Patience, "the server listens", func() error {
		if url.Load() == nil {
			return errors.New("it has printed no URL")
		}
		return nil
	})
	cmd := exec.CommandContext(t.Context(), "node", filepath.Join(clients, "resume", "login.test.mjs"), *url.Load())
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
