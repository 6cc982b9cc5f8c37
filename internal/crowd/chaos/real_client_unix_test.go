//go:build unix

package chaos

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/metafields"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// passFirst is a part of a command that passes on the probes and the first message.
const passFirst = `while read -r line; do echo "$line"; case $line in *-0-0-*) break;; esac; done; `

// realClientsConfig has 20 messages and no server. Each command gets the published lines as its input, and then keeps running.
func realClientsConfig(t *testing.T, commands ...string) Config {
	t.Helper()
	cfg := quickConfig("http://127.0.0.1:1/cometd")
	cfg.Clients = 0
	cfg.Arrivals = 2
	cfg.Rooms = 1
	cfg.Channels = "/news"
	cfg.Duration = 100 * time.Millisecond
	cfg.Settle = 0
	cfg.Late = time.Minute
	cfg.Grace = time.Minute
	cfg.PublishWith = "trap '' PIPE; tee >/dev/null"
	for _, command := range commands {
		pipe := filepath.Join(t.TempDir(), "pipe")
		if err := syscall.Mkfifo(pipe, 0o600); err != nil {
			t.Fatal(err)
		}
		cfg.PublishWith += fmt.Sprintf(" '%s'", pipe)
		cfg.SubscribeWith = append(cfg.SubscribeWith, fmt.Sprintf("exec <'%s'; %s; sleep 3600", pipe, command))
	}
	cfg.PublishWith += "; true"
	return cfg
}

func TestWhatARealClientPrintsIsCounted(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]Deliveries{
		`while read -r line; do echo "<li title=$line>$line"; done`: {Delivered: 20},
		`while read -r _ data; do printf '%.41s\n' "$data"; done`:   {Delivered: 20},
		passFirst + `echo "$line"; cat`:                             {Delivered: 20, Doubled: 1},
		passFirst + `read -r lost; echo "$lost" >&2; cat`:           {Delivered: 19, Missed: 1},
		passFirst + `read -r a; read -r b; echo $b; echo $a; cat`:   {Delivered: 20, Overtaken: 1},
	} {
		r := mustRun(t, realClientsConfig(t, command))
		if err := r.Verdict(nil); r.Total.Deliveries != want || r.Total.Arrivals.Count != 0 || err != nil {
			t.Errorf("%s: got %+v, %d new clients and the verdict %v, want only %+v", command, r.Total.Deliveries, r.Total.Arrivals.Count, err, want)
		}
	}
}

func TestExitOfARealClientIsNoticedWhileItsChildKeepsTheOutputOpen(t *testing.T) {
	t.Parallel()
	command, err := startProcess("sleep 3600 & exit 0", io.Discard, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	defer command.terminate(0)
	r := newLoneClient(t, Kind{RealClient: 1}, nil).run
	c := &realClient{process: command, counted: client{run: r, room: r.rooms[0]}}
	r.realClients = []*realClient{c}
	testenv.Until(t, 20*time.Second, "the exit is noticed", c.hasExited)
	if r.awaitsRealClient(time.Minute) {
		t.Error("the run waits for a client that has exited")
	}
	report := &Report{RealClients: make([]RealClient, 1)}
	r.judgeRealClients(report, time.Minute)
	if got, want := report.RealClients[0].Failure, "exited before the end of the run (exit status 0)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The client never prints, so the result is the same however slowly the commands start.
func TestNoFaultHappensAfterAFailedStart(t *testing.T) {
	t.Parallel()
	cfg := realClientsConfig(t, "cat >/dev/null")
	cfg.commandStart = 100 * time.Millisecond
	cfg.Plan = []Planned{{Act: act(func() { t.Error("the fault has happened") })}}
	r := mustRun(t, cfg)
	const want = "real client 1 printed no message"
	if got := fmt.Sprint(r.Verdict(nil)); !strings.HasPrefix(got, want) || r.Seconds != 0 {
		t.Errorf("got %q after %v s of publishing, want %q after none", got, r.Seconds, want)
	}
}

// The client crashes while the run waits for a probe, which leaves time to read its output.
func TestCrashOfARealClientIsQuoted(t *testing.T) {
	t.Parallel()
	cfg := realClientsConfig(t, `read -r probe; printf 'Error: user 1\n    at main\n  code: 7\n}\n\nNode.js\n' >&2; : hushhush; exit 1`)
	cfg.Fields, _ = metafields.Parse(`{"user":"1","key":"hushhush"}`)
	got := mustRun(t, cfg).RealClients[0]
	want := []string{"Error: user xxxxx", "code: 7", "}", "Node.js"}
	if !slices.Equal(got.Output, want) || !strings.HasSuffix(got.Failure, "(exit status 1)") || !strings.Contains(got.Command, "xxxxx; exit 1") {
		t.Errorf("got %+v, want the exit status, no secret, and the output %q", got, want)
	}
}

// The client is a child of the shell, and prints a message again while it cleans up.
func TestRealClientHasTimeToCleanUp(t *testing.T) {
	testenv.NeedRealTime(t)
	t.Parallel()
	done := filepath.Join(t.TempDir(), "done")
	r := mustRun(t, realClientsConfig(t, fmt.Sprintf(`(trap 'echo "$line"; sleep 0.1; : >"%s"; exit' TERM; %s cat; while :; do sleep 0.1; done)`, done, passFirst)))
	if _, err := os.Stat(done); err != nil || r.Total.Doubled != 0 {
		t.Errorf("got %v and %d duplicates, want a finished clean-up and none", err, r.Total.Doubled)
	}
}

// The command exits at once, and leaves its lines to a queue.
func TestMessageInAQueueIsNotMissed(t *testing.T) {
	t.Parallel()
	r := runThrough(t.Context(), t, passFirst+`queue=$(cat); exec 2>&-; (sleep 0.3; echo "$queue") &`, func(*Config) {})
	if r.Total.Missed != 0 {
		t.Errorf("got %+v, want none missed", r.Total.Deliveries)
	}
}

func FuzzOutputCountsAlikeInAnyPieces(f *testing.F) {
	f.Add([]byte("hrun-0-1-5- hrun-0-1-5-\r\nhrun-0-0-999999999999999999-\nhrun-0-1-5-\nhrun-1-2-3-\nhrun-0-100-1-\nhrun-0-2-1-"), uint8(2))
	f.Fuzz(func(t *testing.T, output []byte, size uint8) {
		count := func(pieces int) string {
			r := newLoneClient(t, Kind{RealClient: 1}, nil).run
			r.marks = crowd.NewMarks("run", crowd.MinSize)
			r.trial = &trial{marks: r.marks}
			r.rooms[0].Published.Store(100)
			c := &realClient{counted: client{run: r, room: r.rooms[0]}}
			for piece := range slices.Chunk(output, pieces) {
				c.Write(piece)
			}
			return fmt.Sprint(c.counted.got, r.tally.windowAt(0).groups[0].Doubled, r.stray.Load(), c.probes.latest.Load())
		}
		if got, want := count(int(size)+1), count(len(output)+1); got != want {
			t.Errorf("in pieces, got %s, want %s", got, want)
		}
	})
}
