//go:build unix

package chaos

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/metafields"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// runThrough runs a real command with 20 messages, and gives what it prints straight to one client, as an application would wrap
// it. It returns when all processes of the command have closed their output.
func runThrough(ctx context.Context, t *testing.T, command string, change func(*Config)) *Report {
	t.Helper()
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	cfg := quickConfig("http://127.0.0.1:1/cometd")
	cfg.Clients = 1
	cfg.Duration = 100 * time.Millisecond
	cfg.Settle = 0
	cfg.Late = time.Minute
	cfg.Grace = time.Minute
	cfg.PublishWith = fmt.Sprintf(`exec >'%s'; pass() { read -r line && printf '%%s\n' "$line"; }; %s`, pipe, command)
	cfg.Fields, _ = metafields.Parse(`{"key":"hush"}`)
	change(&cfg)
	r, err := newRun(ctx, t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	c := &client{run: r, room: r.rooms[0], everConnected: true}
	r.clients = []*client{c}
	var service sync.WaitGroup
	service.Go(func() {
		output, _ := os.Open(pipe)
		defer output.Close()
		for lines := bufio.NewScanner(output); lines.Scan(); {
			channel, data, _ := strings.Cut(lines.Text(), " ")
			c.Received(fmt.Appendf(nil, `[{"channel":%q,"data":{"title":"New: %s","body":%q}},{"channel":%[1]q,"data":1}]`, channel, strings.Trim(data, `"`), data))
		}
	})
	report := r.newReport()
	end, err := r.publish(ctx, report)
	if err != nil {
		t.Fatal(err)
	}
	service.Wait()
	r.finishReport(report, end)
	return report
}

func TestEveryLineOfACommandIsOwed(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]Deliveries{
		"cat":         {Delivered: 20},
		"cat; exit 3": {Delivered: 20},
		"for n in 1 2 3 4 5 6 7 8; do pass; done; read -r lost; read -r lost; cat": {Delivered: 18, Missed: 2},
		`while pass; do printf '%s\n' "$line"; done`:                               {Delivered: 20, Doubled: 20},
	} {
		r := runThrough(t.Context(), t, command, func(*Config) {})
		if r.Total.Deliveries != want || r.Stray != 0 || r.CommandError != "" {
			t.Errorf("%s: got %+v, %d stray and the error %q, want %+v", command, r.Total.Deliveries, r.Stray, r.CommandError, want)
		}
	}
}

func TestMarkIsFoundWithinAText(t *testing.T) {
	t.Parallel()
	marks := crowd.NewMarks("run", crowd.MinSize)
	text := "New: " + strings.Trim(string(marks.Append(nil, crowd.Mark{Seq: 7})), `"`)
	if m, _, _ := marks.Next([]byte(text)); m.Seq != 7 {
		t.Errorf("got %+v in %s, want number 7", m, text)
	}
}

func TestFailingCommandIsNamedInEveryReport(t *testing.T) {
	t.Parallel()
	const begin = "for n in 1 2 3 4 5 6 7 8; do pass; done; "
	shortGrace := func(c *Config) { c.Grace = time.Second }
	shortStart := func(c *Config) { c.commandStart = 3 * time.Second }
	for name, c := range map[string]struct {
		command, want string
		timeout       func(*Config)
	}{
		"fails at once":    {"echo wrong key hush >&2; exit 7", "(exit status 7); its last output: wrong key xxxxx", nil},
		"exits early":      {begin + "exit 3", "exited before the end of its input", nil},
		"fails at the end": {"cat; exit 1", "ended with exit status 1", nil},
		"leaves lines":     {begin + "sleep 0.3", "exited before the end of its input", nil},
		"stops reading":    {begin + "sleep 3600", "stopped reading", shortGrace},
		"does not exit":    {"cat; sleep 3600", "did not exit within --grace", shortGrace},
		"buffers all":      {"sort", "without buffering", shortStart},
		"buffers pairs":    {`while read -r a && read -r b; do printf '%s\n' "$a" "$b"; done`, "buffer", shortStart},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			change := func(*Config) {}
			if c.timeout != nil {
				testenv.NeedRealTime(t)
				change = c.timeout
			}
			r := runThrough(t.Context(), t, c.command, change)
			for form, write := range map[string]func(io.Writer) error{
				"text": r.Write, "HTML": r.WriteHTML,
				"JSON":    func(w io.Writer) error { return json.NewEncoder(w).Encode(r) },
				"verdict": func(io.Writer) error { return r.Verdict(nil) },
			} {
				var out strings.Builder
				if got := fmt.Sprint(write(&out), &out); !strings.Contains(got, c.want) || strings.Contains(got, "hush") {
					t.Errorf("%s: got %.300q for the error %q, want %q", form, got, r.CommandError, c.want)
				}
			}
		})
	}
}

func TestSlowStartOfACommandIsNoSilence(t *testing.T) {
	testenv.NeedRealTime(t)
	t.Parallel()
	r := runThrough(t.Context(), t, "sleep 4; cat", func(*Config) {})
	if r.Total.Delivered != 20 || r.Total.Silence.Max > 3000 {
		t.Errorf("got %d deliveries and a silence of %v ms, want 20 and no trace of the start", r.Total.Delivered, r.Total.Silence.Max)
	}
}

// The child keeps the command's output open, so the run returns only if the child is ended too.
func TestInterruptionEndsTheCommandAndItsChildren(t *testing.T) {
	t.Parallel()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	r := runThrough(ctx, t, "sleep 3600 & for n in 1 2 3 4 5 6 7 8; do pass; done; wait", func(c *Config) {
		c.Duration = time.Minute
		c.Plan = []Planned{{At: 100 * time.Millisecond, Act: act(interrupt)}}
	})
	if !r.Interrupted || r.CommandError != "" || r.Total.Missed != 0 {
		t.Errorf("interrupted: %t, with the error %q and %d missed; want only an interruption", r.Interrupted, r.CommandError, r.Total.Missed)
	}
}
