//go:build e2e

package bench

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

// The variables of TestCosts.
const (
	costsVar     = "HALLEY_COSTS"
	costsRowsVar = "HALLEY_COSTS_ROWS"
)

// costWindows is how many windows each proxy gets of each load in a round, after warmUpWindows that do not count.
const (
	costWindows   = 20
	warmUpWindows = 3
)

// TestCosts measures the CPU time that each proxy needs for a request, a message and a new connection.
func TestCosts(t *testing.T) { printCosts(t, costWindows, func() []costLoad { return costLoads }) }

// TestCostsBySize has many rows, and therefore few windows. It is for comparing two balancers.
func TestCostsBySize(t *testing.T) { printCosts(t, costWindows/4, sizeLoads) }

func printCosts(t *testing.T, windows int, loads func() []costLoad) {
	rounds := number(t, costsVar, 0)
	if rounds == 0 {
		t.Skipf("skipped: %s is not set", costsVar)
	}
	chosen := chooseRows(t, costsRowsVar, loads(), func(l costLoad) string { return l.name })
	fmt.Printf("\n%s. Medians of %d rounds (least to most).\n\n%s\n", machine(), rounds, measureCosts(t, rounds, windows, chosen))
}

// measureCosts returns a table of CPU times and rates as markdown.
func measureCosts(t *testing.T, rounds, windows int, chosen []costLoad) string {
	t.Helper()
	all := proxies(t, ".")
	tab := newSideTable(all)
	for round := range rounds {
		for _, load := range chosen {
			t.Run(fmt.Sprintf("%d/%s", round+1, load.name), func(t *testing.T) {
				for i, figures := range load.measure(t, all, windows) {
					tab.add(round, all[i].column, figures)
				}
			})
		}
	}
	var times, rates []sideRow
	for _, load := range chosen {
		times = append(times, sideRow{id: load.name, text: load.text + ", µs", format: "%.0f", timesHAProxy: load.timesHAProxy})
		rates = append(rates, sideRow{id: load.name + "/rate", text: load.text + ", per second", format: "%.0f"})
	}
	return tab.format(append(times, rates...), tab.verdict)
}

// measure starts all proxies, lets them take turns in a new order each time, and returns the figures of each. The CPU time is
// that of the whole run, so it includes what a proxy does after its window, such as closing connections and collecting garbage.
func (l costLoad) measure(t *testing.T, all []proxy, windows int) (figures []map[string]float64) {
	type runner struct {
		*stage
		window    func() error
		cpuBefore time.Duration
		took      time.Duration
	}
	var runners []*runner
	for _, p := range all {
		p.secure = l.isSecure
		p.hasSecureBackends = l.hasSecureBackends
		s := setUp(t, p)
		defer s.close()
		runners = append(runners, &runner{stage: s, window: l.prepare(s, l.perWindow)})
	}
	order := rand.New(rand.NewPCG(1, 2))
	for n := range warmUpWindows + windows {
		for _, i := range order.Perm(len(runners)) {
			r := runners[i]
			if n == warmUpWindows {
				r.cpuBefore = r.usage().CPU
				r.took = 0
			}
			began := time.Now()
			if err := r.window(); err != nil {
				t.Fatalf("%s: %v", all[i].column, err)
			}
			r.took += time.Since(began)
		}
	}
	count := float64(windows * l.perWindow)
	for _, r := range runners {
		cpu := r.usage().CPU - r.cpuBefore
		figures = append(figures, map[string]float64{l.name: float64(cpu.Microseconds()) / count, l.name + "/rate": count / r.took.Seconds()})
	}
	return figures
}
