package chaos

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/crowd/crowdtest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestCommand(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "done")
	for command, want := range map[string]string{
		"echo x > " + file:                     "",
		"echo first; echo why not >&2; exit 3": "exit status 3: why not",
		"exit 4":                               "exit status 4",
		"echo only this; exit 5":               "exit status 5: only this",
		"printf 'Error: a\\nno such b\\n\\nSee --help\\n' >&2; exit 6": "exit status 6: no such b / See --help",
		"head -c 5000 /dev/zero | tr '\\0' a; exit 1":                  "exit status 1: " + strings.Repeat("a", tailSize),
	} {
		said := ""
		err := Command(command).Do(t.Context(), func(what string) { said = what })
		if got := fmt.Sprint(err); said != command || (err == nil && want != "") || (err != nil && got != want) {
			t.Errorf("%s: %q, %v", command, said, err)
		}
	}
	if _, err := os.Stat(file); err != nil {
		t.Error(err)
	}
}

// A command that still runs when the publishing ends may come to its end.
func TestACommandGoesOn(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	file := filepath.Join(t.TempDir(), "done")
	err := Command("sleep 0.2; echo x > "+file).Do(ctx, func(string) { time.AfterFunc(50*time.Millisecond, cancel) })
	if _, there := os.Stat(file); err != nil || there != nil {
		t.Error(err, there)
	}
}

// A fault that stands in the report has happened, even if the publishing ended at that very moment.
func TestACommandThatHasBegunRuns(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	file := filepath.Join(t.TempDir(), "done")
	err := Command("echo x > "+file).Do(ctx, func(string) { cancel() })
	if _, there := os.Stat(file); err != nil || there != nil {
		t.Error(err, there)
	}
}

func TestACommandThatDoesNotEndIsKilled(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	err := Command("exec sleep 600").run(ctx, func(string) { time.AfterFunc(50*time.Millisecond, cancel) }, 50*time.Millisecond)
	if err == nil || !strings.Contains(err.Error(), "was killed; what it would have restored may still be down") {
		t.Error(err)
	}
}

// A terminal sends Ctrl-C to a whole process group. A command leads one of its own.
func TestCtrlCIsNotForCommands(t *testing.T) {
	if err := Command("kill -s 0 -- -$$").Do(t.Context(), func(string) {}); err != nil {
		t.Error(err)
	}
}

// lastingAct is an act that goes on until the publishing ends.
type lastingAct struct{}

func (lastingAct) String() string { return "lasting" }
func (lastingAct) Do(ctx context.Context, begun func(string)) error {
	begun("lasting")
	<-ctx.Done()
	return nil
}

// Messages that a fault has delayed are waited for, and do not count as missed.
func TestWhatComesLongAfterAFault(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := crowdtest.New(t)
		f.Delay = 900 * time.Millisecond
		cfg := quickConfig(f.URL) // it settles when nothing has come for 250 ms
		cfg.Plan = []Planned{{Act: lastingAct{}}}
		if r := mustRun(t, cfg); r.Total.Missed != 0 || r.Total.Delivered != 500 {
			t.Errorf("%+v", r.Total.Deliveries)
		}
	})
}

// late is an act that cannot begin before the run ends.
type late struct{}

func (late) String() string { return "too late" }
func (late) Do(ctx context.Context, _ func(string)) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestNoFaultBeginsAfterTheRun(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		cfg := quickConfig(crowdtest.New(t).URL)
		cfg.Plan = []Planned{{Act: late{}}}
		if r := mustRun(t, cfg); len(r.Faults) != 0 {
			t.Errorf("%+v", r.Faults)
		}
	})
}

// A command ends even if it leaves a child running.
func TestACommandLeavesSomethingRunning(t *testing.T) {
	t.Parallel()
	child := filepath.Join(t.TempDir(), "child")
	if err := Command("sleep 600 & echo $! > "+child).Do(t.Context(), func(string) {}); err != nil {
		t.Error(err)
	}
	if err := Command("kill $(cat "+child+")").Do(t.Context(), func(string) {}); err != nil {
		t.Errorf("got %v, want a child that is still running", err)
	}
}
