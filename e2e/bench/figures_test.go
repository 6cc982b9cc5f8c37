//go:build e2e

package bench

import (
	"fmt"
	"os"
	"strconv"
	"testing"
)

// The variables of doc.go.
const (
	roundsVar  = "HALLEY_FIGURES"
	clientsVar = "HALLEY_FIGURES_CLIENTS"
)

// number is a variable's value, or what stands for it.
func number(t *testing.T, variable string, otherwise int) int {
	t.Helper()
	text := os.Getenv(variable)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("%s: %q is no number above 0", variable, text)
	}
	return n
}

// TestFigures measures everything, and takes long.
func TestFigures(t *testing.T) {
	rounds := number(t, roundsVar, 0)
	if rounds == 0 {
		t.Skipf("skipped: %s is not set", roundsVar)
	}
	tab := &table{columns: columns, scenarios: scenarios(number(t, clientsVar, 10_000), 1000, "8s", "3s", "20s")}
	for round := range rounds {
		for _, s := range tab.scenarios {
			for _, srv := range s.servers {
				t.Run(fmt.Sprintf("%d/%s/%s", round+1, s.name, srv.column), func(t *testing.T) {
					tab.add(s.name, srv.column, measure(t, srv, s.args...))
				})
			}
		}
	}
	fmt.Printf("\n%s. Medians of %d rounds (least to most).\n\n%s\n", machine(), rounds, tab)
}
