package fleet

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestGossipVouchesOnlyForAnAddressThatHasRespondedThroughout(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, _ := synced(t, at("a", "a", 1, cluster.Up))
		for range 2 {
			b.refuses("a:80")
			b.after(time.Minute)
			b.fails("a:80", errNoTag)
			b.after(vouchTime - time.Second)
			b.want("a:80", lifecycle.Down)
		}
		b.after(2 * time.Second)
		b.want("a:80", lifecycle.Healthy)
	})
}
