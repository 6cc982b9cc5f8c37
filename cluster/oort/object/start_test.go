package object_test

import (
	"sync/atomic"
	"testing"

	"github.com/halleycomet/halley/cluster/oort/object"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

// A program that creates what nobody owns would otherwise make a second one at each start.
func TestCallJustAfterTheStart(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k, _, _ := openDesks(c, 3)
		tickets, err := object.NewPrimaryLong(k[0].Links, "tickets", true, 0)
		succeeds(c, err)
		defer tickets.Close()
		for round := range 6 {
			k[2].Kill()
			k[2].Start()
			if round%2 == 0 {
				d := openDesk(c, k[2], new(atomic.Int64))
				assertPrints(c, describeOutcome(d.CallOwner(c.Context(), "comet-2 hello")), "hello for "+k[2].URL())
				continue
			}
			mine, err := object.NewPrimaryLong(k[2].Links, "tickets", false, 0)
			succeeds(c, err)
			_, err = mine.Add(c.Context(), 1)
			mine.Close()
			succeeds(c, err)
		}
	})
}
