//go:build e2e

package bench

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/rig"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// TestFiguresOfChromium measures what clients that wait in Chromium cost over TLS: the balancer and the other proxies, with a
// comet behind them, and a comet that speaks TLS itself. Chromium begins with a message of nearly 2 KB, the clients of
// TestSideBySide with one of 241 bytes. Without HALLEY_FIGURES a few clients of a balancer show that it works.
func TestFiguresOfChromium(t *testing.T) {
	rounds, first, clients, settle := number(t, roundsVar, 0), 200, 1000, 8*time.Second
	all := append(proxies(t, "."), proxy{column: ours.column})
	if rounds == 0 {
		proc.Repeats(t, "TestFiguresOverTLS")
		rounds, first, clients, settle = 1, 2, 6, 0
		all = all[:1]
	}
	testenv.Need(t, "browser")
	var text strings.Builder
	for _, row := range []struct{ transport, name string }{
		{peer.LongPolling, "a held poll"},
		{peer.WebSocket, "an idle WebSocket"},
	} {
		for _, p := range all {
			var figures []float64
			for round := range rounds {
				t.Run(fmt.Sprintf("%d/%s/%s", round+1, row.transport, p.column), func(t *testing.T) {
					figures = append(figures, waitingInChromium(t, p, row.transport, first, clients, settle))
				})
			}
			if len(figures) > 0 {
				fmt.Fprintf(&text, "| %s | %s | %s |\n", p.column, row.name, spread("%.1f", figures))
			}
		}
	}
	t.Logf("\n%s; %s. Medians of %d rounds (least to most) with %d clients of Chromium over TLS.\n\n| | | KiB |\n|---|---|---:|\n%s",
		time.Now().Format("2 January 2006"), machine(), rounds, clients, &text)
}

// waitingInChromium returns by how much resident memory grows for each client, in KiB. The first clients do not count: what
// is needed once comes with them.
func waitingInChromium(t *testing.T, p proxy, transport string, first, clients int, settle time.Duration) float64 {
	t.Helper()
	file := certificate(t)
	flags := []string{"--timeout", "10m", "--max-interval", "10m", "--ws-idle-timeout", "1h", "--origins", "http://localhost:8000"}
	if p.start == nil {
		flags = append(flags, "--tls-cert-file", file, "--tls-key-file", file)
	}
	comet := cloud.New(t).Comet("comet-1", flags...)
	server, addr := comet.Process, netip.MustParseAddrPort(comet.Listen)
	if p.start != nil {
		server, addr = p.start(t, []string{comet.Listen}, tlsFiles{certificate: file})
	}
	defer func() {
		server.Stop(proc.Patience)
		comet.Kill()
	}()
	come := peer.Wait(t, fmt.Sprintf("https://localhost:%d%s", addr.Port(), cloud.Path), transport, file)
	arrived := func(n int) rig.Usage {
		t.Helper()
		come(n)
		counter := map[string]string{peer.LongPolling: "halley_comet_held_polls", peer.WebSocket: "halley_comet_websockets"}[transport]
		proc.Until(t, runTime, "all wait", func() error {
			if got := comet.Counter(counter); int(got) != n {
				return fmt.Errorf("%v do, not %d", got, n)
			}
			return nil
		})
		rest(settle)
		u, err := rig.UsageOf(server.PID())
		if err != nil {
			t.Fatal(err)
		}
		return u
	}
	before := arrived(first)
	after := arrived(first + clients)
	files := float64(after.Files-before.Files) / float64(clients)
	t.Logf("%.1f KiB and %.2f files for each client", each(before.Resident, after.Resident, clients), files)
	return each(before.Resident, after.Resident, clients)
}
