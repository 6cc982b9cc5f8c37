//go:build e2e

package bench

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// chooseRows returns the rows that an environment variable names, or all if it is not set.
func chooseRows[Row any](t *testing.T, variable string, all []Row, nameOf func(Row) string) (chosen []Row) {
	t.Helper()
	names := os.Getenv(variable)
	if names == "" {
		return all
	}
	for name := range strings.SplitSeq(names, ",") {
		at := slices.IndexFunc(all, func(row Row) bool { return nameOf(row) == name })
		if at < 0 {
			t.Fatalf("%s: no row is called %q", variable, name)
		}
		chosen = append(chosen, all[at])
	}
	return chosen
}
