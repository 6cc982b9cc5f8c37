//go:build e2e && full

package store

import (
	"context"
	"fmt"
	"testing"

	"github.com/halleycomet/halley/internal/test/storetest"
)

// Comets that disagree keep changing the stream's metadata.
func TestChangesOfTheMetadataLoseNothing(t *testing.T) {
	nodes := startNodes(t, t.TempDir(), t.TempDir(), t.TempDir())
	tr := startTraffic(t, nodes, "former")
	change := func(event string) {
		for i := range 20 {
			ctx, cancel := context.WithTimeout(t.Context(), storetest.Patience)
			_, err := tr.comets[i%2].Declare(ctx, []string{fmt.Sprint("/p/", i)})
			cancel()
			if err != nil {
				t.Fatal(err)
			}
		}
		tr.flows(t, event)
	}
	change("the metadata change")
	healthy(t, nodes...)
	nodes[0].Kill()
	change("they change without one node")
	tr.audit(t)
}
