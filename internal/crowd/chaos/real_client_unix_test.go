//go:build unix

package chaos

import (
	"fmt"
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

func TestRealClientIsJudgedAtTheEnd(t *testing.T) {
	testenv.NeedRealTime(t)
	t.Parallel()
	cases := []struct{ command, failure string }{
		{"cat", ""},
		{passFirst + "sleep 3; cat", ""},
		{passFirst + "cat >/dev/null", "check that it subscribes again"},
		{passFirst + `while echo "$line"; do sleep 0.1; done`, "check that it subscribes again"},
		{passFirst + `while read -r line; do echo "$line"; sleep 0.1; done`, "still printing older ones"},
		{"cat; sleep 1; sleep 3600 & exit 0", "exited before the end of the run (exit status 0)"},
	}
	var commands []string
	for _, c := range cases {
		commands = append(commands, c.command)
	}
	cfg := realClientsConfig(t, commands...)
	cfg.Rate = 100
	cfg.Duration = 2 * time.Second
	cfg.Grace = 5 * time.Second
	r := mustRun(t, cfg)
	for i, c := range cases {
		got := r.RealClients[i].Failure
		isNamed := strings.Contains(fmt.Sprint(r.Verdict(nil)), fmt.Sprint("real client ", i+1))
		if !strings.Contains(got, c.failure) || isNamed != (c.failure != "") || r.Stalled != 0 {
			t.Errorf("%s: got %q, in the verdict: %v, and %d stalled imitations; want %q", c.command, got, isNamed, r.Stalled, c.failure)
		}
	}
}

func TestNoFaultHappensUnlessAllRealClientsWork(t *testing.T) {
	testenv.NeedRealTime(t)
	t.Parallel()
	for name, c := range map[string]struct {
		commands        []string
		want            string
		doubtsPublisher bool
	}{
		"is deaf":        {[]string{"cat", "cat >/dev/null"}, "real client 2 printed no message within 5s", false},
		"buffers pairs":  {[]string{"cat", `while read -r a && read -r b; do echo "$a $b"; done`}, "real client 2 did not print its first messages one by one", false},
		"cuts them":      {[]string{"cat", `while read -r _ data; do printf '%.25s\n' "$data"; done`}, "real client 2 printed no message", false},
		"nobody has any": {[]string{"cat >/dev/null"}, "real client 1 printed no message", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := realClientsConfig(t, c.commands...)
			cfg.commandStart = 5 * time.Second
			cfg.Late = time.Second
			cfg.Plan = []Planned{{Act: act(func() { t.Error("the fault has happened") })}}
			got := fmt.Sprint(mustRun(t, cfg).Verdict(nil))
			if !strings.HasPrefix(got, c.want) || strings.Contains(got, "--publish-with") != c.doubtsPublisher {
				t.Errorf("got %q, want %q, and a doubt about the publisher: %v", got, c.want, c.doubtsPublisher)
			}
		})
	}
}

func TestCrashOfARealClientIsQuoted(t *testing.T) {
	t.Parallel()
	cfg := realClientsConfig(t, `printf 'Error: user 1\n    at main\n  code: 7\n}\n\nNode.js\n' >&2; : hushhush; exit 1`)
	cfg.Fields, _ = metafields.Parse(`{"user":"1","key":"hushhush"}`)
	got := mustRun(t, cfg).RealClients[0]
	want := []string{"Error: user xxxxx", "code: 7", "}", "Node.js"}
	if !slices.Equal(got.Output, want) || !strings.HasSuffix(got.Failure, "(exit status 1)") || !strings.Contains(got.Command, "xxxxx; exit 1") {
		t.Errorf("got %+v, want the exit status, no secret, and the output %q", got, want)
	}
}

// The client is a child of the shell, and prints a message again while it cleans up.
func TestRealClientHasTimeToCleanUp(t *testing.T) {
	t.Parallel()
	done := filepath.Join(t.TempDir(), "done")
	r := mustRun(t, realClientsConfig(t, fmt.Sprintf(`(trap 'echo "$line"; sleep 0.1; : >"%s"; exit' TERM; %s cat; while :; do sleep 0.1; done)`, done, passFirst)))
	if _, err := os.Stat(done); err != nil || r.Total.Doubled != 0 {
		t.Errorf("got %v and %d duplicates, want a finished clean-up and none", err, r.Total.Doubled)
	}
}

func TestRealClientHasTheTimeOfLateForItsLastMessages(t *testing.T) {
	t.Parallel()
	r := mustRun(t, realClientsConfig(t, "cat", passFirst+"sleep 0.4; cat"))
	if r.Total.Missed != 0 {
		t.Errorf("got %+v, want none missed", r.Total.Deliveries)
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

func TestOnlyAPublisherThatHasFallenBehindIsNamed(t *testing.T) {
	testenv.NeedRealTime(t)
	t.Parallel()
	for command, want := range map[string]bool{passFirst + "sleep 4; cat": true, "cat; sleep 4": false} {
		r := runThrough(t.Context(), t, command, func(c *Config) { c.Late = 2 * time.Second })
		for _, got := range []string{r.headline(), r.Tool.Bottleneck, fmt.Sprint(r.Verdict(mustExpect(t, "silence<0s")))} {
			if strings.Contains(got, "command of --publish-with fell behind") != want {
				t.Errorf("%s: got %q, want the command named: %v", command, got, want)
			}
		}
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
