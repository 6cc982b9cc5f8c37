//go:build e2e

package bench

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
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

// selectRows returns the rows that a variable names, separated by commas, or all rows if it is not set.
func selectRows[T any](t *testing.T, variable string, all []T, nameOf func(T) string) (selected []T) {
	t.Helper()
	names := os.Getenv(variable)
	if names == "" {
		return all
	}
	for name := range strings.SplitSeq(names, ",") {
		at := slices.IndexFunc(all, func(row T) bool { return nameOf(row) == name })
		if at < 0 {
			t.Fatalf("%s: no row is called %q", variable, name)
		}
		selected = append(selected, all[at])
	}
	return selected
}

// TestFigures measures everything, and takes long.
func TestFigures(t *testing.T) {
	rounds := number(t, roundsVar, 0)
	if rounds == 0 {
		t.Skipf("skipped: %s is not set", roundsVar)
	}
	tab := &table{columns: columns, scenarios: scenarios(number(t, clientsVar, 10_000), 1000, 8*time.Second, 3*time.Second, 2*crowd.ConnectHold)}
	for round := range rounds {
		for _, s := range tab.scenarios {
			for _, srv := range s.servers {
				t.Run(fmt.Sprintf("%d/%s/%s", round+1, s.name, srv.column), func(t *testing.T) {
					tab.add(s.name, srv.column, measure(t, srv, s.config))
				})
			}
		}
	}
	fmt.Printf("\n%s. Medians of %d rounds (least to most).\n\n%s\n", machine(), rounds, tab)
}
