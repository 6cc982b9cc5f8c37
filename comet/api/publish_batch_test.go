package api

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/test/memstore"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// batchingStore takes all that it is offered, and notes how many. It never confirms a batch that begins on /kept/lost.
type batchingStore struct {
	store.Store
	sizes []int
}

func (s *batchingStore) AppendBatch(ctx context.Context, entries []store.Entry) (positions []uint64, inDoubt int, err error) {
	s.sizes = append(s.sizes, len(entries))
	for _, e := range entries {
		position, _ := s.Append(ctx, e.Key, e.Record)
		positions = append(positions, position)
	}
	if entries[0].Record.Channel == "/kept/lost" {
		<-ctx.Done()
		return nil, len(entries) - 1, ctx.Err()
	}
	return positions, 0, nil
}

func startBatching(t *testing.T) (*fixture, *batchingStore) {
	f := &fixture{tb: t, kept: memstore.New()}
	batching := &batchingStore{Store: f.kept.Conn()}
	cfg := comet.DefaultConfig()
	cfg.Name, cfg.DurableChannels, cfg.Store = "alone", []string{"/kept/**"}, batching
	server, err := comet.New(cfg)
	f.must(err)
	f.API, err = New(Config{Token: token}, server)
	f.must(err)
	f.Install()
	f.via = server
	return f, batching
}

func TestListIsBatchedBetweenOtherMessages(t *testing.T) {
	t.Parallel()
	f, batching := startBatching(t)
	heard, err := f.server.Channel("/kept/heard")
	f.must(err)
	var keptBefore atomic.Int64
	heard.AddListener(func(*comet.Message) bool { keptBefore.Store(int64(len(f.kept.Records()))); return true })
	kept := message("/kept/a", "1")
	got := f.call("POST", "publish", list(kept, kept, message("/plain", "1"), kept, message("/kept/heard", "1"), kept, kept))
	at := func(i int) string { return fmt.Sprintf(`{"position":%d}`, f.position(i)) }
	f.want(got, 200, `{"results":`+list(at(0), at(1), "{}", at(2), at(3), at(4), at(5))+"}")
	if !slices.Equal(batching.sizes, []int{2, 1, 3}) || keptBefore.Load() != 3 {
		t.Errorf("batches of %v; the listener was called after %d messages", batching.sizes, keptBefore.Load())
	}
}

func TestUnconfirmedBatchDoesNotClaimThatTheRestWereNotTried(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f, _ := startBatching(t)
		lost, plain := message("/kept/lost", "1"), message("/plain", "1")
		f.want(f.call("POST", "publish", list(plain, lost, lost)), 504, `{"error":"comet_timeout"}`)
		f.want(f.call("POST", "publish", list(plain, lost, plain)), 504, `{"error":"store_timeout","index":1,"results":[{}]}`)
	})
}
