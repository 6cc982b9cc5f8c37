package engine

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A later start of the server may follow a full disk, on which only expiry makes room.
func TestOnlyTheFirstStartLiftsTheLimitOnAge(t *testing.T) {
	t.Parallel()
	for hasServed, want := range map[bool]time.Duration{false: 0, true: time.Hour} {
		cfg, stream := Config{Dir: t.TempDir()}, defaultLog.NewStream(101)
		e, stop := mustStart(t, cfg)
		stream.Replicas, stream.MaxAge = 1, time.Hour
		if _, err := apiOf(t, e).CreateStream(t.Context(), stream); err != nil {
			t.Fatal(err)
		}
		stop()

		e, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		e.hasServed = hasServed
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = e.Run(ctx) })
		t.Cleanup(func() { cancel(); running.Wait() })
		testenv.Until(t, storetest.Patience, "the engine serves", func() bool { return e.serving.Load() != nil })
		log, err := apiOf(t, e).Stream(t.Context(), stream.Name)
		if err != nil {
			t.Fatal(err)
		}
		if got := log.CachedInfo().Config.MaxAge; got != want {
			t.Errorf("got the limit %v at a start after another (%t), want %v", got, hasServed, want)
		}
	}
}
