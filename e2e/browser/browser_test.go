//go:build e2e

// Package browser tests the demo as a person meets it: its page in Chromium, the
// whole cloud in one process behind it.
package browser

import (
	"encoding/json"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

func TestMain(m *testing.M) { proc.MainWithSlots(m) }

// screenshots names the variable with the folder that gets a picture of each step.
const screenshots = "HALLEY_SCREENSHOTS"

// steps are what the script of testdata/clients/browser does, in its order.
var steps = []string{"two comets", "chat", "telephone", "moved", "switch", "thirty clients", "stopped", "told", "started again", "cross-origin", "done"}

// Two browser contexts on two comets chat, one tab is moved by its button, also with the switch off, one
// comet is stopped by its button, its tab is seen on another comet, the chat
// goes on, the comet is started again, and a page of another origin joins.
func TestPage(t *testing.T) {
	for _, transport := range []string{peer.WebSocket, peer.LongPolling} {
		t.Run(transport, func(t *testing.T) {
			if transport == peer.LongPolling {
				proc.Repeats(t, "the page on a WebSocket")
			}
			var done []string
			failed := ""
			script := drive(t, transport, func(r report) {
				if failed = r.Failed; failed == "" {
					done = append(done, r.Step)
				}
			})
			if code := script.Wait(patience); code != 0 || failed != "" || !slices.Equal(done, steps) {
				t.Fatalf("the script ended with %d after %q: %s\n%s", code, done, failed, script.Log())
			}
		})
	}
}

// patience is for the whole script.
const patience = 3 * time.Minute

// report is what the script says of a step.
type report struct {
	Step, Failed string
	Millis       int64
}

// drive starts a demo, and the script that uses its page.
func drive(t *testing.T, transport string, onStep func(report)) *proc.Process {
	t.Helper()
	args := []string{demo(t), transport}
	if folder := os.Getenv(screenshots); folder != "" {
		args = append(args, folder)
	}
	return peer.Browse(t, func(line string) {
		var r report
		if json.Unmarshal([]byte(line), &r) == nil {
			t.Log(line)
			onStep(r)
		}
	}, args...)
}

// demo starts `balancer demo` on a free port and returns its address.
func demo(t *testing.T) string {
	t.Helper()
	at := make(chan string, 1)
	listens := regexp.MustCompile(`running at (http://\S+)`)
	p := proc.Start(t, proc.Spec{
		Name: "demo", Path: proc.Program(t, "balancer"),
		Args: []string{"demo", "--listen", "127.0.0.1:0", "--rebalance-after", "0s"}, // the script counts every move
		Env:  []string{"TMPDIR=" + t.TempDir()},                                      // it is killed at the end, and cannot remove its store
		OnLine: func(line string) {
			if m := listens.FindStringSubmatch(line); m != nil {
				at <- m[1]
			}
		},
	})
	select {
	case base := <-at:
		return base
	case <-time.After(proc.Patience):
		t.Fatalf("the demo never said where it listens:\n%s", p.Log())
		return ""
	}
}
