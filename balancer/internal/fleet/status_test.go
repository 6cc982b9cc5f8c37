package fleet

import (
	"testing"

	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestStatusHasWhatEachIncarnationSaid(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		before, after := at("a", "x", 1, cluster.Up), at("a", "y", 2, cluster.Up)
		before.Version, after.Version = "v1", "v2"
		b, _ := synced(t, before, after)
		versions := map[string]string{}
		for _, s := range b.fleet.Status() {
			versions[s.Addr] = s.Gossip.Version
		}
		if versions["x:80"] != "v1" || versions["y:80"] != "v2" {
			t.Error(versions)
		}
	})
}
