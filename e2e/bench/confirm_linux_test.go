//go:build e2e

package bench

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/releases"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The variables of TestConfirm.
const (
	confirmVar     = "HALLEY_CONFIRM"
	confirmRowsVar = "HALLEY_CONFIRM_ROWS"
)

// TestConfirm measures what it costs a comet and its balancer that a client's next connect confirms its messages, beside
// the last release, and prints the table.
func TestConfirm(t *testing.T) {
	rounds := number(t, confirmVar, 0)
	if rounds == 0 {
		t.Skipf("skipped: %s is not set", confirmVar)
	}
	loads := selectRows(t, confirmRowsVar, confirmLoads(1000, time.Second, 3*time.Second), func(l confirmLoad) string { return l.id })
	fmt.Printf("\n%s. Medians of %d rounds (least to most).\n\n%s\n", machine(), rounds, compareConfirm(t, loads, rounds))
}

// confirmColumn has the programs of this tree, or of a release.
type confirmColumn struct{ name, comet, balancer string }

// confirmPair is a running comet behind its balancer.
type confirmPair struct {
	comet, balancer *proc.Process
	url             string
}

// compareConfirm gives each load to both columns in turn, and returns the table as markdown.
func compareConfirm(t *testing.T, loads []confirmLoad, rounds int) string {
	last := releases.Last(t)
	_, bin := last.MustCheckOut(t)
	order := []confirmColumn{
		{"this tree", proc.Program(t, "comet"), proc.Program(t, "balancer")},
		{last.Version, filepath.Join(bin, "comet"), filepath.Join(bin, "balancer")},
	}
	tab := &sideTable{columns: []string{order[0].name, order[1].name}}
	for round := range rounds {
		for _, l := range loads {
			for _, c := range order {
				t.Run(fmt.Sprintf("%d/%s/%s", round+1, l.id, c.name), func(t *testing.T) {
					tab.add(round, c.name, map[string]float64{l.id: l.measure(t, c.start(t))})
				})
			}
		}
		slices.Reverse(order)
	}
	var rows []sideRow
	verdicts := map[string]string{}
	for _, l := range loads {
		rows, verdicts[l.id] = append(rows, l.sideRow), l.verdict(tab)
	}
	return tab.format(rows, func(r sideRow) string { return verdicts[r.id] })
}

func (c confirmColumn) start(t *testing.T) confirmPair {
	comet, url := cometEnd(c.comet)(t, "")
	ports := filepath.Join(t.TempDir(), "ports")
	balancer := proc.Start(t, proc.Spec{Name: "balancer", Path: c.balancer, Args: []string{
		"serve", "--listen", testenv.Addr(t), "--admin", "127.0.0.1:0", "--comets", strings.TrimSuffix(url, cloud.Path), "--port-file", ports,
	}})
	addrs, site := balancer.Ports(ports), cloud.New(t)
	proc.Until(t, proc.Patience, "the balancer is ready", func() error {
		_, err := site.Get(addrs["admin"], "/readyz")
		return err
	})
	return confirmPair{comet, balancer, "http://" + addrs["listen"] + cloud.Path}
}

// verdict compares each round's ratio of this tree to the last release with the load's target.
func (l confirmLoad) verdict(tab *sideTable) string {
	ours, theirs := values(tab.figures[l.id][tab.columns[0]]), values(tab.figures[l.id][tab.columns[1]])
	if len(ours) == 0 || len(ours) != len(theirs) {
		return "a run has failed"
	}
	var ratios []float64
	for round := range ours {
		ratios = append(ratios, ours[round]/theirs[round])
	}
	target := float64(l.target)
	meetsTarget := func(ratio float64) bool { return (l.isRate && ratio >= target) || (!l.isRate && ratio <= target) }
	isMet := meetsTarget(testenv.Median(ratios)) || (l.target == noCost && slices.ContainsFunc(ratios, meetsTarget))
	return fmt.Sprintf("%g: %s", target, map[bool]string{true: "met", false: "**missed**"}[isMet])
}
