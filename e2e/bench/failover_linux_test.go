//go:build e2e

package bench

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/crowd/chaos"
)

const failoverVar = "HALLEY_FAILOVER"

// failover is one row of the table: servers behind a proxy, of which one is killed.
type failover struct {
	row     string
	clients int
	start   func(t *testing.T) (url string, victim *proc.Process)
}

// TestFailover measures how long clients are away when their server is killed, and prints the table.
func TestFailover(t *testing.T) {
	rounds := number(t, failoverVar, 0)
	if rounds == 0 {
		t.Skipf("skipped: %s is not set", failoverVar)
	}
	tab := measureFailovers(t, rounds, failovers(t, 1500))
	fmt.Printf("\n%s. Medians of %d rounds (least to most).\n\n%s\n", machine(), rounds, tab)
}

// failovers are CometD servers behind each proxy, and comets behind the balancer with few clients and with many.
func failovers(t *testing.T, many int) (all []failover) {
	t.Helper()
	for _, p := range proxies(t, "failover") {
		all = append(all, failover{row: "one of two CometD servers, " + p.column, clients: 40, start: cometdBehind(p)})
	}
	for _, n := range []int{40, many} {
		all = append(all, failover{row: fmt.Sprintf("one of three comets, %d clients", n), clients: n, start: cometsBehindBalancer})
	}
	return all
}

func cometdBehind(p proxy) func(*testing.T) (string, *proc.Process) {
	return func(t *testing.T) (string, *proc.Process) {
		t.Helper()
		const channels, holds = "/chaos/**", 30 // seconds, CometD's default
		first := peer.StartOortServer(t, linkSecret, channels, "", holds)
		second := peer.StartOortServer(t, linkSecret, channels, first.URL, holds)
		var backends []string
		for _, s := range []*peer.Plain{first, second} {
			u, err := url.Parse(s.URL)
			if err != nil {
				t.Fatal(err)
			}
			backends = append(backends, u.Host)
		}
		running, addr := p.start(t, backends, tlsFiles{})
		t.Cleanup(func() { running.Stop(proc.Patience) }) // nginx's workers would outlive a kill
		return "http://" + addr.String() + "/cometd", second.Process
	}
}

func cometsBehindBalancer(t *testing.T) (string, *proc.Process) {
	t.Helper()
	c := cloud.New(t)
	comets := c.Comets(3)
	b := c.Balancer("balancer")
	b.Covers(comets...)
	return b.URL(), comets[0].Process
}

// measureFailovers runs the rows in turn, each with new servers, and returns the table as markdown.
func measureFailovers(t *testing.T, rounds int, rows []failover) string {
	t.Helper()
	half, all := make([][]float64, len(rows)), make([][]float64, len(rows))
	for round := range rounds {
		for i, f := range rows {
			t.Run(fmt.Sprintf("%d/%s", round+1, f.row), func(t *testing.T) {
				back := f.run(t)
				half[i], all[i] = append(half[i], back.P50), append(all[i], back.Max)
			})
		}
	}
	var b strings.Builder
	b.WriteString("| killed | half are back after, ms | all |\n|---|---:|---:|\n")
	for i, f := range rows {
		fmt.Fprintf(&b, "| %s | %s | %s |\n", f.row, spread("%.0f", half[i]), spread("%.0f", all[i]))
	}
	return b.String()
}

// run has `comet chaos` kill the server. It fails if that hits no client, or if one stays away.
func (f failover) run(t *testing.T) chaos.Times {
	t.Helper()
	const before, after = 4 * time.Second, 3 * time.Second
	url, victim := f.start(t)
	cmd := exec.CommandContext(t.Context(), proc.Program(t, "comet"), "chaos", "--json", url,
		"--clients", strconv.Itoa(f.clients), "--rate", "50", "--duration", (before + after).String(),
		"--at", fmt.Sprintf("%s kill -9 %d", before, victim.PID()))
	var log strings.Builder
	cmd.Stderr = &log
	out, err := cmd.Output()
	var r chaos.Report
	if err != nil || json.Unmarshal(out, &r) != nil || len(r.Faults) != 1 {
		t.Fatalf("comet chaos: %v\n%s%s", err, &log, out)
	}
	fault := r.Faults[0]
	if r.Connected != f.clients || fault.Hit == 0 || fault.Away > 0 {
		t.Fatalf("%d of %d clients came, %d were hit, %d stayed away: %v", r.Connected, f.clients, fault.Hit, fault.Away, r.Troubles)
	}
	t.Logf("%d hit, back after %+v", fault.Hit, fault.Back)
	return fault.Back
}
