//go:build e2e && full

package bench

import (
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// Each row of TestSideBySide can be measured with each proxy that there is. No figure is asserted, only that there is one.
func TestSmallSideRuns(t *testing.T) {
	all := proxies(t, ".")
	tab := newSideTable(all)
	for _, k := range sideKinds {
		for _, p := range all {
			t.Run(k.name+"/"+p.column, func(t *testing.T) { tab.add(0, p.column, k.measure(t, p, inSmall())) })
		}
	}
	t.Logf("\n%s", tab)
	for _, name := range []string{"haproxy", "nginx"} {
		t.Run(name+" took part", func(t *testing.T) {
			testenv.Need(t, name)
			if !slices.ContainsFunc(all, func(p proxy) bool { return strings.HasPrefix(strings.ToLower(p.column), name) }) {
				t.Errorf("it is here, and was not measured")
			}
		})
	}
	for _, r := range sideRows {
		for _, p := range all {
			if _, ok := tab.figures[r.id][p.column]; !ok && !t.Failed() {
				t.Errorf("no figure: %s, %s", r.id, p.column)
			}
		}
	}
}

// TestSmallLatencyRuns is a few windows of TestLatency. It asserts no figure.
func TestSmallLatencyRuns(t *testing.T) {
	t.Logf("\n%s", measureLatencies(t, 1, 3, 300))
}

// TestSmallCostRuns is one window of each load of TestCosts. It fails if a proxy gives a wrong response, and asserts no figure.
func TestSmallCostRuns(t *testing.T) {
	t.Logf("\n%s", measureCosts(t, 1, 1, costLoads))
}
