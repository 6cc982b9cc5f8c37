//go:build e2e && full

package released

import (
	"slices"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// Comets of both versions share a store of either version.
func TestStoreSharedAcrossVersions(t *testing.T) {
	t.Parallel()
	old := lastRelease().programs(t)
	t.Run("released store", func(t *testing.T) { testSharedStore(t, old, old) })
	t.Run("current store", func(t *testing.T) { testSharedStore(t, old, current(t)) })
}

// testSharedStore publishes at each comet and repeats the request at the other, as a backend does whose comet is
// replaced. Each message must be stored once, and reach a subscriber and the history of both comets.
func testSharedStore(t *testing.T, old, store programs) {
	t.Parallel()
	c := newClusterWithAPI(t)
	node := launch(t, c, store, "comet", "store", "--store-dir", t.TempDir())
	var comets []*server
	for _, p := range []programs{old, current(t)} {
		flags := slices.Concat(storeFlags("--store", "nats://"+node.listen), gossip(t, c, p.version), patientSessions)
		comet := launch(t, c, p, "comet", "serve", flags...)
		comet.awaitHistory(t, "", nil)
		comets = append(comets, comet)
	}
	var subscribers []*wire.Client
	for _, comet := range comets {
		subscribers = append(subscribers, subscribe(t, comet, comet, durableChannels))
	}

	var stored []storedMessage
	for i, comet := range comets {
		other, key := comets[1-i], "first at "+comet.Name
		want := comet.publish(t, key)
		if got := other.publish(t, key); !slices.Equal(got, want) {
			t.Errorf("the idempotency key, repeated at %s:\ngot  %v\nwant %v", other.Name, got, want)
		}
		stored = append(stored, want...)
	}
	for i, comet := range comets {
		comet.awaitHistory(t, "", stored)
		for _, m := range stored {
			subscribers[i].Await(proc.Patience, m.Channel, `"`+m.Data+`"`)
		}
	}
}
