//go:build e2e

package bench

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// The variables of TestSideBySide.
const (
	sideVar = "HALLEY_SIDE"
	rowsVar = "HALLEY_SIDE_ROWS"
	partVar = "HALLEY_SIDE_PART"
)

// TestSideBySide measures the memory of waiting clients in the balancer and in other proxies, and prints the table.
func TestSideBySide(t *testing.T) {
	pairs := number(t, sideVar, 0)
	if pairs == 0 {
		t.Skipf("skipped: %s is not set", sideVar)
	}
	kinds := chooseRows(t, rowsVar, sideKinds, func(k sideKind) string { return k.name })
	part := max(1, number(t, partVar, 1))
	all := proxies(t, ".")
	tab := newSideTable(all)
	for pair := range pairs {
		for _, k := range kinds {
			for _, p := range all {
				t.Run(fmt.Sprintf("%d/%s/%s", pair+1, k.name, p.column), func(t *testing.T) {
					figures := k.measure(t, p, inFull.part(part))
					t.Logf("%v", figures) // in case that the table is never reached
					tab.add(pair, p.column, figures)
				})
			}
		}
		slices.Reverse(all)
	}
	fmt.Printf("\n%s; %s. Medians of %d rounds (least to most), 1/%d of all clients.\n\n%s\n", time.Now().Format("2 January 2006"), machine(), pairs, part, tab)
}
