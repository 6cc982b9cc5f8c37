//go:build e2e

// Package webapp tests Halley with the web application of testdata/webapp, on each generation of CometD.
package webapp

import (
	"fmt"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

func TestMain(m *testing.M) { proc.Main(m) }

// generations are tested with every change. The others are in full_test.go.
var generations = []string{"2.9", "4.0"}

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

func TestPair(t *testing.T) { runGenerations(t, generations, testPair) }

func testPair(t *testing.T, generation string) {
	pair := peer.StartWebappPair(t, peer.WebappOptions{Generation: generation, Secret: "secret", Guard: peer.GuardFilter})
	pair[0].Control("put", "room", "comets")
	proc.Until(t, proc.Patience, "the map is shared", func() error {
		if got := pair[1].Control("find", "room"); got != `"comets"` {
			return fmt.Errorf("found %s", got)
		}
		return nil
	})
}
