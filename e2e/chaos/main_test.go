//go:build e2e

// Package chaos runs the program `comet chaos` against our comet and the servers of others, unchanged, with and without
// a balancer before them, and compares what it reports with what is known otherwise: by the servers' own
// counters, by how many clients it had, and by what the libraries do whose decisions it imitates.
package chaos

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/crowd/chaos"
)

func TestMain(m *testing.M) { proc.MainWithSlots(m) }

// What every run has.
const (
	clients    = 24
	rooms      = 4
	publishers = rooms
	sessions   = clients + publishers
	published  = 80 // messages, in a second unless the run has a fault
)

// patience is for a whole run on a busy machine.
const patience = time.Minute

// run is the program while it runs.
type run struct {
	*proc.Process
	mu    sync.Mutex
	lines []string // guarded by mu
}

// begin starts the program. Arguments override those that every run has.
func begin(t *testing.T, url string, args ...string) *run {
	t.Helper()
	r := &run{}
	r.Process = proc.Start(t, proc.Spec{Name: "comet chaos", Path: proc.Program(t, "comet"), OnLine: r.line, Args: append([]string{
		"chaos", "--json", "--clients", fmt.Sprint(clients), "--rooms", fmt.Sprint(rooms), "--rate", fmt.Sprint(published),
		"--duration", "1s", "--settle", "300ms", "--grace", "30s", url,
		"--arrivals", "0", // the tests compare the report with the servers' counts of sessions
	}, args...)})
	return r
}

// faultTime is the duration of a run with a fault. The fault is left out if the publishing ends before it has begun, as a
// shorter run does when the machine stalls.
const faultTime = 2500 * time.Millisecond

// beginFault starts a run with as many messages as any other, early in which a command is run.
func beginFault(t *testing.T, url, transport, command string) *run {
	t.Helper()
	return begin(t, url, "--transport", transport, "--at", "300ms "+command,
		"--duration", faultTime.String(), "--rate", fmt.Sprint(published/faultTime.Seconds()))
}

func (r *run) line(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines = append(r.lines, text)
}

// entered waits until all have come in.
func (r *run) entered(t *testing.T) {
	t.Helper()
	proc.Until(t, patience, "all have come in", func() error {
		if !strings.Contains(r.Log(), "publishing for") {
			return errors.New("not yet")
		}
		return nil
	})
}

// killing is a command that kills a process, once it is told to.
func killing(t *testing.T, p *proc.Process) (command string, now func()) {
	t.Helper()
	told := filepath.Join(t.TempDir(), "told")
	if err := syscall.Mkfifo(told, 0o600); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("cat '%s' && kill -9 %d", told, p.PID()), func() {
		t.Helper()
		if err := os.WriteFile(told, nil, 0); err != nil {
			t.Fatal(err)
		}
	}
}

// report waits for the end of the run.
func (r *run) report(t *testing.T) *chaos.Report {
	t.Helper()
	return r.reportWithStatus(t, 0)
}

func (r *run) reportWithStatus(t *testing.T, want int) *chaos.Report {
	t.Helper()
	if status := r.Wait(patience); status != want {
		t.Fatalf("comet chaos ended with status %d, want %d", status, want)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	var report chaos.Report
	if err := json.Unmarshal([]byte(strings.Join(r.lines, "\n")), &report); err != nil {
		t.Fatalf("the report: %v", err)
	}
	return &report
}

// expect is --expect for a run that the test has ended, which would fail with that flag.
func expect(t *testing.T, r *chaos.Report, conditions ...string) {
	t.Helper()
	var all []chaos.Expectation
	for _, text := range conditions {
		e, err := chaos.ParseExpectation(text)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, e)
	}
	complete := *r
	complete.Interrupted = false
	if err := complete.Verdict(all); err != nil {
		t.Error(err)
	}
}
