package main

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/store/backup"
	"github.com/halleycomet/halley/internal/units"
)

// storeReport prints the progress and the result of a command that works on a store's log.
type storeReport struct {
	asJSON bool
	call   cli.Call

	mu    sync.Mutex // an interrupted command may leave a step running
	shown time.Time  // when the line of progress was drawn, or zero if there is none; guarded by mu
}

func declareStoreReport(s *cli.Settings) *storeReport {
	r := &storeReport{}
	s.Bool(&r.asJSON, "json", "Print the result as JSON.").NoEnv()
	return r
}

// clearLine returns to the start of a terminal's line, and erases it.
const clearLine = "\r\x1b[K"

// progress keeps one line up to date, if the standard error is a terminal.
func (r *storeReport) progress(step string, done, total uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	terminal := cli.Unescaped(r.call.Stderr)
	if time.Since(r.shown) < 200*time.Millisecond || !cli.IsTerminal(terminal) {
		return
	}
	r.shown = time.Now()
	if total > 0 {
		step = fmt.Sprintf("%s: %d %%", step, 100*done/total)
	}
	_, _ = io.WriteString(terminal, clearLine+step) // the result does not depend on it
}

func (r *storeReport) endProgress() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.shown.IsZero() {
		r.shown = time.Time{}
		_, _ = io.WriteString(cli.Unescaped(r.call.Stderr), clearLine)
	}
}

// notify prints a sentence at once, on the standard error.
func (r *storeReport) notify(sentence string) {
	r.endProgress()
	_, _ = fmt.Fprintln(r.call.Stderr, sentence) // the result does not depend on it
}

// leaveStdout is for a command that writes a backup there. The result then goes to the standard error, if somebody is
// watching or has asked for JSON. A scheduler would take other output there for an error.
func (r *storeReport) leaveStdout() {
	r.call.Stdout = io.Discard
	if r.asJSON || cli.IsTerminal(cli.Unescaped(r.call.Stderr)) {
		r.call.Stdout = r.call.Stderr
	}
}

// print prints the result as JSON, or else the lines of text.
func (r *storeReport) print(result any, lines ...string) error {
	r.endProgress()
	if r.asJSON {
		return json.NewEncoder(r.call.Stdout).Encode(result)
	}
	_, err := fmt.Fprintln(r.call.Stdout, strings.Join(lines, "\n"))
	return err
}

// describeLog returns a summary as a table.
func describeLog(s backup.Summary) string {
	rows := []string{"log:        " + s.Log, "copied at:  " + s.Made.Format(time.RFC3339), fmt.Sprint("messages:   ", s.Messages)}
	if s.HasHoles {
		rows[2] += ", without some that the store had lost by damage"
	}
	if s.Messages > 0 {
		rows = append(rows, "times:      "+s.FirstTime.Format(time.RFC3339)+" to "+s.LastTime.Format(time.RFC3339),
			fmt.Sprintf("positions:  %d to %d", s.FirstPosition, s.LastPosition))
	}
	age, size := "none", "none"
	if s.MaxAgeSeconds > 0 {
		age = units.FormatDuration(time.Duration(s.MaxAgeSeconds * float64(time.Second)))
	}
	if s.MaxBytes > 0 {
		size = units.FormatBytes(int(s.MaxBytes))
	}
	return strings.Join(append(rows, "limits:     store-max-age "+age+", store-max-bytes "+size, "channels:   "+strings.Join(s.Channels, ", "),
		"packed:     "+map[bool]string{true: "yes", false: "no"}[s.Packed]), "\n")
}
