//go:build e2e

package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// The variables of TestCentrifugo.
const (
	centrifugoVar     = "HALLEY_CENTRIFUGO"
	centrifugoRowsVar = "HALLEY_CENTRIFUGO_ROWS"
)

// TestCentrifugo measures two comets and their store beside two Centrifugo nodes and Redis, and prints the table.
func TestCentrifugo(t *testing.T) {
	rounds := number(t, centrifugoVar, 0)
	if rounds == 0 {
		t.Skipf("skipped: %s is not set", centrifugoVar)
	}
	loads := selectRows(t, centrifugoRowsVar, cloudLoads, func(l cloudLoad) string { return l.name })
	tab := compareClouds(t, loads, rounds, loadSize{span: 1500 * time.Millisecond, divisor: 1, wholeHeartbeat: true})
	fmt.Printf("\n%s; a sync takes %.2f ms. Medians of %d rounds (least to most).\n\n%s\n", machine(), measureSync(t), rounds, tab)
}

// compareClouds gives each load to a fresh cloud of each kind, and returns the table as markdown.
func compareClouds(t *testing.T, loads []cloudLoad, rounds int, size loadSize) string {
	testenv.Need(t, "redis")
	program := centrifugoProgram(t)
	starts := map[string]func(*testing.T, storeSetup) *testbed{
		"halley":   startHalley,
		"synced":   func(t *testing.T, s storeSetup) *testbed { return startCentrifugo(t, program, s, syncedRedis...) },
		"unsynced": func(t *testing.T, s storeSetup) *testbed { return startCentrifugo(t, program, s) },
	}
	var b strings.Builder
	fmt.Fprintf(&b, "| | Halley | Centrifugo %s | Halley's lead | Centrifugo without syncs | Halley's lead |\n|---|---:|---:|---:|---:|---:|\n", centrifugoVersion)
	for _, l := range loads {
		kinds := []string{"halley", "synced", "unsynced"}
		if !l.durable {
			kinds = []string{"halley", "unsynced"}
		}
		results := map[string][]loadResult{}
		for round := range rounds {
			order := slices.Clone(kinds)
			if round%2 == 1 {
				slices.Reverse(order)
			}
			for _, kind := range order {
				t.Run(fmt.Sprintf("%s/%d/%s", l.name, round+1, kind), func(t *testing.T) {
					result := l.run(starts[kind](t, l.store), size)
					t.Logf("%+v", result)
					if !t.Failed() {
						results[kind] = append(results[kind], result)
					}
				})
			}
		}
		for _, f := range l.figures {
			b.WriteString(f.formatRow(results[kinds[0]], results[kinds[1]], results["unsynced"], l.durable))
		}
	}
	return b.String()
}

// cloudFigure is a row of the table.
type cloudFigure struct {
	text, format string
	of           func(loadResult) float64
	moreIsBetter bool
}

// formatRow takes results by round. It leaves out a row that has failed in any.
func (f cloudFigure) formatRow(own, other, unsynced []loadResult, durable bool) string {
	if len(own) == 0 || len(other) != len(own) || len(unsynced) != len(own) {
		return ""
	}
	median := func(results []loadResult) string {
		var all []float64
		for _, r := range results {
			all = append(all, f.of(r))
		}
		return fmt.Sprintf(f.format, testenv.Median(all))
	}
	compare := func(others []loadResult) string {
		var leads []float64
		for round, r := range others {
			lead := f.of(r) / f.of(own[round])
			if f.moreIsBetter {
				lead = 1 / lead
			}
			leads = append(leads, lead)
		}
		return median(others) + " | " + spread("%.2f", leads)
	}
	last := "|"
	if durable {
		last = compare(unsynced)
	}
	return fmt.Sprintf("| %s | %s | %s | %s |\n", f.text, median(own), compare(other), last)
}

// measureSync returns the milliseconds that a small write and its sync take where the stores keep their files.
func measureSync(t *testing.T) float64 {
	f, err := os.OpenFile(filepath.Join(t.TempDir(), "sync"), os.O_CREATE|os.O_WRONLY|os.O_SYNC, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	times := make([]float64, 100)
	for i := range times {
		began := time.Now()
		if _, err := f.Write(make([]byte, 200)); err != nil {
			t.Fatal(err)
		}
		times[i] = 1e3 * time.Since(began).Seconds()
	}
	return testenv.Median(times)
}

func TestCloudFigureSaysWhoLeads(t *testing.T) {
	own := []loadResult{{rate: 10, cpu: 1}, {rate: 40, cpu: 1}, {rate: 30, cpu: 1}}
	other := []loadResult{{rate: 20, cpu: 2}, {rate: 10, cpu: 2}, {rate: 10, cpu: 2}}
	for _, c := range [][2]string{
		{rateFigure("a").formatRow(own, other, own, true), "| a | 30 | 10 | 3.00 (0.50 to 4.00) | 30 | 1.00 (1.00 to 1.00) |\n"},
		{cpuFigure("b").formatRow(own, other, other, false), "| b | 1 | 2 | 2.00 (2.00 to 2.00) | | |\n"},
		{cpuFigure("c").formatRow(own, other[1:], other, true), ""},
	} {
		if c[0] != c[1] {
			t.Errorf("%q, want %q", c[0], c[1])
		}
	}
}
