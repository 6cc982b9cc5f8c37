//go:build e2e

// Package webapp tests Halley with the web application of testdata/webapp, on each generation of CometD.
package webapp

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

func TestMain(m *testing.M) { proc.MainWithSlots(m) }

// generations are tested with every change. The others are in full_test.go.
var generations = []string{"8"}

// runGenerations runs a test for each generation, side by side.
func runGenerations(t *testing.T, generations []string, test func(t *testing.T, generation string)) {
	t.Parallel()
	for _, generation := range generations {
		t.Run(generation, func(t *testing.T) {
			t.Parallel()
			test(t, generation)
		})
	}
}
