//go:build e2e

package bench

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

const (
	linkVar  = "HALLEY_LINK"
	cometVar = "COMET"
)

var linkLoads = []linkLoad{
	{row: "one at a time", inFlight: 1, batch: 1},
	{row: "64 in flight", inFlight: 64, batch: 1},
	{row: "1,000 in flight, published in batches of 50", inFlight: 1000, batch: 50},
}

// TestLink measures what a message across a link costs both servers, and prints the table.
func TestLink(t *testing.T) {
	rounds := number(t, linkVar, 0)
	if rounds == 0 {
		t.Skipf("skipped: %s is not set", linkVar)
	}
	tab := measureLinks(t, rounds, 5*time.Second, 2*time.Second)
	fmt.Printf("\n%s. Medians of %d rounds (least to most).\n\n%s\n", machine(), rounds, tab)
}

// measureLinks gives each load to each pair in turn, and returns the table as markdown.
func measureLinks(t *testing.T, rounds int, warm, measured time.Duration) string {
	t.Helper()
	own := cometEnd(proc.Program(t, "comet"))
	pairs := []*linkPair{startLinkPair(t, ours.column, own, own)}
	if other := os.Getenv(cometVar); other != "" {
		pairs = append(pairs, startLinkPair(t, other, cometEnd(other), cometEnd(other)))
	}
	java := startLinkPair(t, cometd.column, cometdEnd, cometdEnd)
	for _, l := range linkLoads {
		for _, p := range pairs {
			p.run(t, l, warm/10)
		}
	}
	for i := range 3 * len(linkLoads) { // until the JVMs have compiled their code for all loads
		java.run(t, linkLoads[i%len(linkLoads)], warm)
	}
	pairs = append(pairs, java)

	costs := make([][][]linkCost, len(linkLoads)) // by load, round and pair
	for range rounds {
		for i, l := range linkLoads {
			var round []linkCost
			for _, p := range pairs {
				round = append(round, p.run(t, l, measured))
			}
			costs[i] = append(costs[i], round)
		}
	}
	return linkTable(pairs, costs)
}

func linkTable(pairs []*linkPair, costs [][][]linkCost) string {
	var b strings.Builder
	b.WriteString("| |")
	for _, p := range pairs {
		fmt.Fprintf(&b, " %s |", p.column)
	}
	fmt.Fprintf(&b, "\n|---|%s\n", strings.Repeat("---:|", len(pairs)))
	for i, l := range linkLoads {
		row := func(name, format string, of func(c, cometd linkCost) float64) {
			fmt.Fprintf(&b, "| %s |", name)
			for column := range pairs {
				var values []float64
				for _, round := range costs[i] {
					values = append(values, of(round[column], round[len(pairs)-1]))
				}
				fmt.Fprintf(&b, " %s |", spread(format, values))
			}
			b.WriteString("\n")
		}
		row(l.row+": processor time of both, µs", "%.1f", func(c, _ linkCost) float64 { return c.both() })
		row("the same, of CometD's", "%.3f", func(c, cometd linkCost) float64 { return c.both() / cometd.both() })
		row("the receiving server's part, µs", "%.1f", func(c, _ linkCost) float64 { return c.cpu[1] })
		row("time from one message to the next, µs", "%.1f", func(c, _ linkCost) float64 { return c.elapsed })
	}
	return b.String()
}

func (c linkCost) both() float64 { return c.cpu[0] + c.cpu[1] }
