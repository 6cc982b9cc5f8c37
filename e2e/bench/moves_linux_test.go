//go:build e2e

package bench

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/crowd/chaos"
)

const movesVar = "HALLEY_MOVES"

// TestMoves measures what clients notice when their comet is stopped, with and without moves, and prints the table.
func TestMoves(t *testing.T) {
	rounds := number(t, movesVar, 0)
	if rounds == 0 {
		t.Skipf("skipped: %s is not set", movesVar)
	}
	fmt.Printf("\n%s. Medians of %d rounds (least to most).\n\n%s\n", machine(), rounds, measureMoves(t, rounds, 8000))
}

// measureMoves alternates between the two settings, each time with new servers, and returns the table as markdown.
func measureMoves(t *testing.T, rounds, clients int) string {
	t.Helper()
	type figures struct{ continued, cutOff, missed, silence []float64 }
	var rows [2]figures
	for round := range rounds {
		for i, moves := range []bool{true, false} {
			t.Run(fmt.Sprintf("%d/moves=%t", round+1, moves), func(t *testing.T) {
				o, row := stopOneComet(t, clients, moves), &rows[i]
				row.continued = append(row.continued, float64(o.Moved))
				row.cutOff = append(row.cutOff, float64(o.Hit))
				row.missed = append(row.missed, float64(o.Missed))
				row.silence = append(row.silence, o.Silence.Max)
			})
		}
	}
	var b strings.Builder
	b.WriteString("| `move-sessions` | sessions that continued | clients that were cut off | missed deliveries | longest silence, ms |\n")
	b.WriteString("|---|---:|---:|---:|---:|\n")
	for i, row := range rows {
		fmt.Fprintf(&b, "| %t | %s | %s | %s | %s |\n", i == 0,
			spread("%.0f", row.continued), spread("%.0f", row.cutOff), spread("%.0f", row.missed), spread("%.0f", row.silence))
	}
	return b.String()
}

// stopOneComet has `comet chaos` send SIGTERM to one of three comets. It fails if no client was on that comet, or one stays away.
func stopOneComet(t *testing.T, clients int, moves bool) chaos.Outcome {
	t.Helper()
	c := cloud.New(t)
	comets := c.Comets(3, fmt.Sprint("--move-sessions=", moves))
	b := c.Balancer("balancer")
	b.Covers(comets...)
	cmd := exec.CommandContext(t.Context(), proc.Program(t, "comet"), "chaos", "--json", b.URL(), "--clients", strconv.Itoa(clients),
		"--rooms", "100", "--rate", "100", "--duration", "12s", "--at", fmt.Sprintf("3s kill %d", comets[0].PID()))
	var log strings.Builder
	cmd.Stderr = &log
	out, err := cmd.Output()
	var r chaos.Report
	if err != nil || json.Unmarshal(out, &r) != nil {
		t.Fatalf("comet chaos: %v\n%s%s", err, &log, out)
	}
	if o := r.Total; r.Connected != clients || o.Hit+o.Moved == 0 || o.Away > 0 {
		t.Fatalf("%d of %d clients came, %d moved, %d were hit, %d stayed away: %v", r.Connected, clients, o.Moved, o.Hit, o.Away, r.Troubles)
	}
	return r.Total
}
