package jetstream

import (
	"crypto/rand"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/test/storetest"
)

func TestConformanceOfOwnNATS(t *testing.T) {
	t.Parallel()
	addr := ownNATS(t, &server.Options{})
	conform(t, func(*testing.T) Config { return remote("nats://" + addr + "/" + rand.Text()) })
}

// A direct get holds up appends, and may go to a node that is silent.
func TestReadsNeedNoDirectGets(t *testing.T) {
	t.Parallel()
	s := open(t, embedded(t))
	start := storetest.Span(t, s).Start
	want := []store.Record{storetest.Append(t, s, "/a", "1"), storetest.Append(t, s, "/b", "2")}
	alter(t, s, func(cfg *js.StreamConfig) { cfg.AllowDirect = false })
	storetest.Same(t, "Read", storetest.ReadAll(t, s, start, "/b"), want[1:])
	storetest.Same(t, "Follow", storetest.Follow(t, s, start, nil).Wait(t, 2), want)
}
