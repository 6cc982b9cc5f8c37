//go:build e2e

package bench

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/releases"
)

const confirmVar = "HALLEY_CONFIRM"

var trioLoads = []trioLoad{
	{row: "fan-out to 999 at the first comet", channel: homeChannel, overAPI: true, inFlight: 1, pause: 50 * time.Millisecond},
	{row: "fan-out to 333 at each comet", channel: wideChannel, overAPI: true, inFlight: 1, pause: 50 * time.Millisecond},
	{row: "API, one at a time", channel: narrowChannel, overAPI: true, inFlight: 1},
	{row: "API, 16 callers", channel: narrowChannel, overAPI: true, inFlight: 16},
	{row: "WebSocket, one at a time", channel: narrowChannel, inFlight: 1},
	{row: "WebSocket, 64 in flight", channel: narrowChannel, inFlight: 64},
}

// TestConfirm compares the cost of a publish in a cluster of three comets with that in the last release, and prints the table.
func TestConfirm(t *testing.T) {
	rounds := number(t, confirmVar, 0)
	if rounds == 0 {
		t.Skipf("skipped: %s is not set", confirmVar)
	}
	fmt.Printf("\n%s. Medians of %d rounds (least to most).\n\n%s\n", machine(), rounds, measureConfirms(t, rounds, 6))
}

// measureConfirms returns the table. In each round, both clusters carry each load for that many windows.
func measureConfirms(t *testing.T, rounds, windows int) string {
	t.Helper()
	_, released := releases.Last(t).MustCheckOut(t)
	old, own := startTrio(t, filepath.Join(released, "comet"), 999), startTrio(t, proc.Program(t, "comet"), 999)
	var table strings.Builder
	table.WriteString("| load | CPU time, µs | the same, of the last release's | median time to confirm, ms | the same, less the last release's |\n|---|---:|---:|---:|---:|\n")
	for _, l := range trioLoads {
		compareTrios(t, l, old, own, 1)
		var cpu, ratio, wait, delay []float64
		for range rounds {
			before, now := compareTrios(t, l, old, own, windows)
			cpu, ratio = append(cpu, now.perMessage()), append(ratio, now.perMessage()/before.perMessage())
			wait, delay = append(wait, now.medianWait()), append(delay, now.medianWait()-before.medianWait())
		}
		fmt.Fprintf(&table, "| %s | %s | %s | %s | %s |\n", l.row, spread("%.0f", cpu), spread("%.2f", ratio), spread("%.2f", wait), spread("%.2f", delay))
	}
	return table.String()
}

// compareTrios gives both clusters a load in turns, and sums up the windows of each.
func compareTrios(t *testing.T, l trioLoad, old, own *trio, windows int) (before, now trioCost) {
	t.Helper()
	order := []*trio{old, own}
	sums := map[*trio]*trioCost{old: &before, own: &now}
	for range windows {
		for _, c := range order {
			cost := c.run(t, l, 250*time.Millisecond)
			sums[c].cpu, sums[c].waits = sums[c].cpu+cost.cpu, append(sums[c].waits, cost.waits...)
		}
		slices.Reverse(order)
	}
	return before, now
}

// perMessage returns the CPU time in microseconds.
func (c trioCost) perMessage() float64 { return c.cpu.Seconds() * 1e6 / float64(len(c.waits)) }

func (c trioCost) medianWait() float64 { return slices.Sorted(slices.Values(c.waits))[len(c.waits)/2] }
