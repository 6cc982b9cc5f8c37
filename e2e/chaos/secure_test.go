//go:build e2e

package chaos

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/schedule"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// CometD's clients, in Node, in Java and in Chromium, come by https and wss. Each of them goes through all that can happen:
// its comet is drained, its comet is killed, the balancer is restarted. Each is served again by itself, and hears all the
// others, wherever they are. `comet chaos` uses the same URL meanwhile, and finds what it is told to expect.
func TestFaultsOverTLS(t *testing.T) {
	proc.Repeats(t, "the rows of TestAnswers over TLS")
	proc.NeedMachine(t)
	if testenv.Race {
		t.Skip("the browser is dear, and nothing else runs here than without the race detector")
	}
	authority := tlstest.New(t)
	cert, key := authority.Pair(t, t.TempDir(), time.Now().Add(time.Hour))
	hosts := []host{
		{peer.StartHost(t, "java-client", authority.File), "java-client"},
		{peer.StartHost(t, peer.JavaScript(), authority.File), peer.JavaScript()},
		{peer.StartBrowser(t, cert), peer.JavaScript()},
	}
	for _, tc := range []struct {
		name   string
		comets []string // flags
	}{
		{"comets that speak none", nil},
		{"comets that speak it too", []string{"--tls-cert-file", cert, "--tls-key-file", key, "--oort-ca-file", authority.File}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := cloud.New(t)
			comet := func(name string) *cloud.Comet {
				// On a busy machine a browser stands still for longer than the ten seconds that a session waits by default.
				return c.Comet(name, append([]string{"--max-interval", "1m"}, tc.comets...)...)
			}
			first := comet("comet-1")
			secure := testenv.Addr(t)
			flags := []string{
				"--listen", testenv.Addr(t), "--admin", testenv.Addr(t), "--tls-listen", secure, "--tls-cert", cert, "--tls-key", key,
				"--comet-ca", authority.File, "--stop-time", "2s", "--handover-socket", filepath.Join(t.TempDir(), "s"),
			}
			front := c.Balancer("balancer", flags...)
			front.EndProbeSession()
			url := "https://" + secure + cloud.Path
			all := everybody(t, hosts, url)
			hear(t, all, "at the beginning", 1)

			// Their comet is drained, so that each continues its session at one of the others, and takes part again.
			second, third := comet("comet-2"), comet("comet-3")
			front.Takes(second.Name)
			front.Takes(third.Name)
			audit := begin(t, url, "--ca-file", authority.File, "--duration", "10m")
			messages := schedule.AwaitStart(t, audit.Process, rooms, published)
			drain(t, front, "drain", first.Name, "--wait")
			hear(t, all, "after the drain", 1)
			drain(t, front, "undrain", first.Name)
			front.Takes(first.Name)

			// Each is with one of these two.
			second.Kill()
			hear(t, all, "after one comet was killed", 1)
			third.Kill()
			hear(t, all, "after another was killed", 2)

			before := shaken(all)
			old := front
			front = c.Balancer("balancer", flags...)
			if status := old.Wait(proc.Patience); status != 0 {
				t.Errorf("the balancer ended with status %d", status)
			}
			hear(t, all, "after the restart", 2)
			if after := shaken(all); after != before {
				t.Errorf("the restart of the balancer made %d new sessions", after-before)
			}
			if n := front.Counter("halley_balancer_tls_handshakes_total", `result="ok"`); n < float64(len(all)) {
				t.Errorf("%v handshakes of TLS by %d clients", n, len(all))
			}

			messages.End(t, wire.New(t, front.URL()))
			r := audit.report(t)
			expect(t, r, "absent=0", "hit>0", "away=0", "doubled=0", "overtaken=0", "stray=0", "missed<25%")
			for _, g := range r.Total.Groups {
				if g.Hit == 0 {
					t.Errorf("%s: no client was hit", g.Transport)
				}
			}
			t.Logf("%d of %d clients were hit, back after %.0f ms at most; %d of %d messages missed",
				r.Total.Hit, r.Clients, r.Total.Back.Max, r.Total.Missed, r.Total.Missed+r.Total.Delivered)
		})
	}
}

// room is the channel of those clients.
const room = "/room"

// everybody is a client of each kind over each transport, with its default options. All are in.
func everybody(t *testing.T, hosts []host, url string) (all []*peer.Client) {
	t.Helper()
	for _, h := range hosts {
		for _, transport := range []string{peer.LongPolling, peer.WebSocket} {
			c := h.Open(t, peer.Options{Project: h.project, Transport: transport, URL: url})
			c.Subscribe(room)
			// One after the other: CometD's Java client gives up for good when its first WebSocket takes six seconds, and a
			// new JVM beside others is slow.
			c.Subscribed(proc.Patience, 0, room)
			c.Name = fmt.Sprintf("%d: %s", len(all), c.Name)
			all = append(all, c)
		}
	}
	return all
}

// host is a process with many clients of a library.
type host struct {
	*peer.Host
	project string
}

// hear waits until each client has made so many sessions, and has then heard something that each of them said after this was
// called. Who is away for a moment may miss what is published, so they say it again; not before they know what became of it,
// and not often: on a busy machine a browser is slow.
func hear(t *testing.T, all []*peer.Client, when string, sessions int) {
	t.Helper()
	const pause = 250 * time.Millisecond
	type speaker struct {
		words, ref string
		said       int
		handshakes int // when it last spoke
		last       time.Time
	}
	speakers := make([]speaker, len(all))
	for i := range all {
		speakers[i].words = fmt.Sprintf(`"%d %s"`, i, when)
	}
	proc.Until(t, 2*patience, "all hear each other "+when, func() error {
		var missing []string
		again := make([]bool, len(all))
		for _, c := range all {
			made, heard := 0, map[string]bool{}
			for _, e := range c.All() {
				switch {
				case e.Event == "handshake" && e.OK:
					made++
					clear(heard)
				case e.Event == "message":
					heard[string(e.Data)] = true
				}
			}
			if made < sessions {
				missing = append(missing, fmt.Sprintf("%s has made %d of %d sessions", c.Name, made, sessions))
			}
			for i, s := range speakers {
				if !heard[s.words] {
					missing = append(missing, fmt.Sprintf("%s has not heard %s", c.Name, all[i].Name))
				}
				again[i] = again[i] || made < sessions || !heard[s.words]
			}
		}
		for i, c := range all {
			s := &speakers[i]
			_, known := c.Outcome(s.ref)
			pending := s.said > 0 && !known && c.Times("handshake") == s.handshakes // a handshake drops what the client had queued
			if !again[i] || pending || time.Since(s.last) < pause {
				continue
			}
			s.said++
			s.handshakes = c.Times("handshake")
			s.last, s.ref = time.Now(), fmt.Sprintf("%s %d", s.words, s.said)
			c.Publish(room, s.words, s.ref)
		}
		if len(missing) == 0 {
			return nil
		}
		return errors.New(strings.Join(missing, "; "))
	})
}

// shaken is how many sessions they have made.
func shaken(all []*peer.Client) (n int) {
	for _, c := range all {
		n += c.Times("handshake")
	}
	return n
}

// drain runs a command of the balancer's program.
func drain(t *testing.T, b *cloud.Balancer, args ...string) {
	t.Helper()
	p := proc.Start(t, proc.Spec{Name: args[0], Path: proc.Program(t, "balancer"), Args: append(args, "--admin", b.Admin)})
	if status := p.Wait(patience); status != 0 {
		t.Fatalf("%v ended with status %d", args, status)
	}
}
