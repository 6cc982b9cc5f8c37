package main

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/chaos"
	"github.com/halleycomet/halley/internal/crowd/crowdtest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// shortChaos is a small and short run.
var shortChaos = []string{"chaos", "--clients", "10", "--rooms", "2", "--publishers", "1", "--duration", "500ms", "--settle", "200ms"}

func TestChaos(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server := lone(t)
		page := filepath.Join(t.TempDir(), "report.html")
		// The fault is a real process. The clock stands still until it has ended.
		got := finish(t, append(shortChaos, "--duration", "3s", "--at", "100ms", "exit 3", "--report", page, "--expect", "missed=0, back.max<1ms", server.URL)...)
		if got.status != 1 || !strings.HasSuffix(got.stderr.String(), "\ncomet: 1 of 1 fault failed; see the report\n") {
			t.Errorf("status %d: %s%s", got.status, got.stdout, got.stderr)
		}
		for _, text := range []string{": 10 clients in 2 rooms, 300 messages in 3.00 s", "s: exit 3\n", "No client was affected", "This fault failed: exit status 3."} {
			if !strings.Contains(got.stdout.String(), text) {
				t.Errorf("no %q in\n%s", text, got.stdout)
			}
		}
		if !strings.Contains(got.stderr.String(), "comet: publishing for 3s\n") {
			t.Errorf("says %q", got.stderr)
		}
		if html, err := os.ReadFile(page); err != nil || !strings.Contains(string(html), "and none of ") {
			t.Errorf("%v: %.300s", err, html)
		}
	})
}

func TestChaosFailsWhenMoreWasExpected(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server := lone(t)
		got := finish(t, append(shortChaos, "--json", "--expect", "missed>0, doubled=0", server.URL)...)
		var r chaos.Report
		if err := json.Unmarshal([]byte(got.stdout.String()), &r); err != nil || r.Total.Delivered != 250 {
			t.Errorf("%v: %s", err, got.stdout)
		}
		if got.status != 1 || !strings.HasSuffix(got.stderr.String(), "\ncomet: expected missed>0, but missed is 0\n") {
			t.Errorf("status %d: %s", got.status, got.stderr)
		}
	})
}

func TestChaosResumeFails(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		doubling := crowdtest.New(t)
		doubling.Durable, doubling.Deliver = true, func(_ string, _ int, m string) []string { return []string{m, m} }
		for url, want := range map[string]string{
			doubling.URL: "deliveries were duplicated\n",
			lone(t).URL:  "start all comets with --durable-channels '/chaos/**'\n",
		} {
			if got := finish(t, append(shortChaos, "--resume", url)...); got.status != 1 || !strings.HasSuffix(got.stderr.String(), want) {
				t.Errorf("status %d: %s", got.status, got.stderr)
			}
		}
	})
}

// The report is printed even if its HTML page cannot be written.
func TestChaosWithoutItsPage(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server := lone(t)
		folder := t.TempDir()
		got := finish(t, append(shortChaos, "--report", folder, "--expect", "missed>0", server.URL)...)
		if got.status != 1 || !strings.Contains(got.stdout.String(), "No client was affected") {
			t.Errorf("status %d: %s", got.status, got.stdout)
		}
		for _, text := range []string{"--report: open " + folder, "expected missed>0"} {
			if !strings.Contains(got.stderr.String(), text) {
				t.Errorf("no %q in %s", text, got.stderr)
			}
		}
	})
}

// An interrupted run prints its report so far.
func TestChaosIsInterrupted(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server := lone(t)
		c := start(t, nil, nil, append(shortChaos, "--duration", "1h", "--channel", "/chat/test", "--rooms", "1", server.URL)...)
		witness := start(t, nil, nil, "sub", server.URL, "/chat/test")
		witness.says(witness.stdout, "xxx") // a run without any delivery would fail
		witness.stop()
		c.stop()
		if out := c.stdout.String(); c.status != 0 || !strings.Contains(out, "(interrupted)\n") || !strings.Contains(out, "No client was affected") {
			t.Errorf("status %d: %s%s", c.status, out, c.stderr)
		}
	})
}

// A run that is interrupted before it has results does not meet its expectations.
func TestChaosIsInterruptedEarly(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		server := lone(t)
		c := start(t, nil, nil, append(shortChaos, "--settle", "1h", server.URL)...)
		c.says(c.stderr, "connecting 10 clients")
		c.stop()
		if c.status != 1 || c.stdout.String() != "" || !strings.Contains(c.stderr.String(), "interrupted before anything was published") {
			t.Errorf("status %d: %s%s", c.status, c.stdout, c.stderr)
		}
	})
}

// By default, the first fault of a short run comes halfway through.
func TestWhenAContainerIsTaken(t *testing.T) {
	for duration, want := range map[time.Duration]time.Duration{4 * time.Second: 2 * time.Second, time.Minute: 10 * time.Second} {
		c := chaosSettings{run: chaos.Config{Duration: duration}, compose: "comet"}
		if err := c.planFaults(); err != nil || len(c.run.Plan) != 1 || c.run.Plan[0].At != want {
			t.Errorf("%v: %v, %+v", duration, err, c.run.Plan)
		}
	}
}

func TestChaosOfWrongUsage(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		for _, c := range []struct {
			args   []string
			status int
			says   []string
		}{
			{[]string{}, 2, []string{"URL"}},
			{[]string{"127.0.0.1:8080/cometd"}, 2, []string{`"127.0.0.1:8080/cometd" is not a URL like http://host:port/cometd`, "See comet chaos --help."}},
			{[]string{"--clients", "0", "--rate", "0", "--ack", "some", "http://x/"}, 2, []string{"--clients: 0", "--rate: 0", `--ack: "some" is not one of none, half, all`}},
			{[]string{"--at", "10s", "http://x/"}, 2, []string{"--at 10s: a command is missing, as in --at 10s 'docker kill comet-1', or --compose"}},
			{[]string{"--at", "soon", "reboot", "http://x/"}, 2, []string{`--at: "soon" is not a time like 10s`}},
			{[]string{"--every", "10ms", "true", "http://x/"}, 2, []string{"--every: 10ms is less than a second"}},
			{[]string{"--at", "2m", "reboot now", "http://x/"}, 2, []string{"--at 2m: the run is already over by then (--duration 1m0s)"}},
			{[]string{"--at", "1m", "reboot now", "http://x/"}, 2, []string{"--at 1m: the run is already over by then (--duration 1m0s)"}},
			{[]string{"--compose", "comet", "--deeds", "kill,tickle", "http://x/"}, 2, []string{`--deeds: "tickle" is not one of`}},
			{[]string{"--deeds", "kill", "--outage", "3s", "--seed", "7", "http://x/"}, 2, []string{
				"--deeds: only works with --compose", "--outage: only works with --compose", "--seed: only works with --compose"}},
			{[]string{"--compose", "comet", "--outage", "-3s", "http://x/"}, 2, []string{"--outage: -3s is negative"}},
			{[]string{"--at", "-5s", "true", "http://x/"}, 2, []string{"--at: -5s is before publishing begins"}},
			{[]string{"--expect", "mist=0,back.p99<5", "http://x/"}, 2, []string{`--expect: "mist=0": unknown value "mist"`, `"5" is not a time like 500ms`}},
			{[]string{"--channel", "/meta/x", "--arrivals", "-1", "http://x/"}, 2, []string{`--channel: "/meta/x" is not a broadcast`, "--arrivals: -1"}},
			{[]string{"--subscribe-with", " ", "--channel", "/a", "http://x/"}, 2, []string{"the command is empty", "only works with --publish-with", "--rooms 1"}},
			{[]string{"--subscribe-with", "cat", "--rooms", "1", "--clients", "0", "--expect", "hit>0", "http://x/"}, 2, []string{
				"without a wildcard", `"hit>0" means nothing with --clients 0`}},
			{[]string{"--report", "/no/such/folder/x.html", "http://x/"}, 2, []string{"--report"}},
			{[]string{"--clients", "500000", "http://127.0.0.1:1/"}, 1, []string{"open files", "ulimit -n"}},
		} {
			got := finish(t, append([]string{"chaos"}, c.args...)...)
			if got.status != c.status || got.stdout.String() != "" {
				t.Errorf("%q: status %d, want %d: %s", c.args, got.status, c.status, got.stdout)
			}
			for _, text := range c.says {
				if !strings.Contains(got.stderr.String(), text) {
					t.Errorf("%q: no word of %q: %s", c.args, text, got.stderr)
				}
			}
		}
	})
}

// On a terminal, the progress line is redrawn below the other output.
func TestLiveLineOnATerminal(t *testing.T) {
	var out strings.Builder
	l := &liveLine{w: &out, terminal: true}
	l.printLine("begins")
	l.showProgress(chaos.Progress{At: time.Second, Of: time.Minute, Connected: 9, Clients: 10, Published: 5, Delivered: 50, Handshakes: 1})
	l.showProgress(chaos.Progress{At: 2 * time.Second, Of: time.Minute, Connected: 10, Clients: 10})
	l.printLine("a fault")
	l.showProgress(chaos.Progress{At: 64 * time.Second, Of: time.Minute, Connected: 8, Clients: 10})
	l.clear()
	want := "comet: begins\n" +
		"\r  1 of 60 s  9 of 10 clients connected  5 published/s  50 delivered/s  1 handshakes/s\x1b[K" +
		"\r  2 of 60 s  10 of 10 clients connected  0 published/s  0 delivered/s  0 handshakes/s\x1b[K" +
		"\r\x1b[Kcomet: a fault\n" +
		"\rfinishing for 4 s  8 of 10 clients connected  0 published/s  0 delivered/s  0 handshakes/s\x1b[K" +
		"\r\x1b[K"
	if out.String() != want {
		t.Errorf("%q\nwant %q", out.String(), want)
	}
}

// Without a terminal, progress is printed periodically.
func TestLiveLineInAFile(t *testing.T) {
	var out strings.Builder
	l := &liveLine{w: &out}
	for s := range 25 {
		l.showProgress(chaos.Progress{At: time.Duration(s+1) * time.Second, Of: time.Minute})
	}
	l.clear()
	if text := out.String(); strings.Count(text, "\n") != 2 || !strings.HasPrefix(text, "comet:  10 of 60 s") || strings.Contains(text, "\x1b") {
		t.Errorf("%q", text)
	}
}

func TestChaosFailsWithoutAnyDelivery(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server := crowdtest.New(t)
		server.Deliver = func(string, int, string) []string { return nil }
		got := finish(t, append(shortChaos, server.URL)...)
		if got.status != 1 || !strings.HasPrefix(got.stdout.String(), "Nothing was delivered") {
			t.Errorf("status %d, want 1 and a report that begins with the reason: %s", got.status, got.stdout)
		}
	})
}

// The application has no WebSockets, and grants only /chat/*.
func TestToolsFitAnOrdinaryApplication(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server := crowdtest.New(t)
		server.Refuse = func(_ string, _ int, m *bayeux.Message) string {
			if m.Channel == bayeux.MetaSubscribe && filepath.Dir(m.Subscription.Text()) != "/chat" {
				return "403::denied"
			}
			return ""
		}
		routes := http.NewServeMux()
		routes.Handle("POST /", server)
		routes.Handle("GET /", http.NotFoundHandler())
		application := testenv.Serve(t, routes)
		for _, tool := range [][]string{shortChaos, {"load", "--clients", "4", "--duration", "300ms", "--warm-up", "0s", "--settle", "0s"}} {
			got := finish(t, append(tool, "--channel", "/chat/*", application.URL)...)
			if got.status != 0 || !strings.Contains(got.stderr.String(), crowd.FallbackNotice) {
				t.Errorf("%s: status %d, want 0 and a notice of the fallback: %s", tool[0], got.status, got.stderr)
			}
			got = finish(t, append(tool, "--channel", "/chat/*", "--transport", "websocket", application.URL)...)
			if got.status != 1 || !strings.Contains(got.stderr.String(), "does not accept WebSockets: 404") {
				t.Errorf("%s: status %d, want 1 since the user chose the transport: %s", tool[0], got.status, got.stderr)
			}
		}
	})
}
