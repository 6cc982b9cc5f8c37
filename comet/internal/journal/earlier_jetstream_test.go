package journal

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/comet/store/jetstream"
	"github.com/halleycomet/halley/internal/store/backup"
	"github.com/halleycomet/halley/internal/store/engine"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// background runs a part until the result is called.
func background(tb testing.TB, run func(context.Context) error) (stop func()) {
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background())
	running.Go(func() {
		if err := run(ctx); err != nil {
			tb.Error(err)
		}
	})
	return func() { cancel(); running.Wait() }
}

// servers start what serves a directory, and point a configuration at it. Another NATS is read with direct gets.
var servers = map[string]func(tb testing.TB, dir string, cfg *jetstream.Config) (stop func()){
	"engine": func(tb testing.TB, dir string, cfg *jetstream.Config) func() {
		e, err := engine.New(engine.Config{Dir: dir})
		must(tb, err)
		stop := background(tb, e.Run)
		testenv.Receive(tb, 10*storetest.Patience, "the engine", e.Ready())
		cfg.Engine = e
		return stop
	},
	"nats": func(tb testing.TB, dir string, cfg *jetstream.Config) func() {
		s, err := server.NewServer(&server.Options{
			Host: "127.0.0.1", Port: server.RANDOM_PORT, NoSigs: true, JetStream: true, StoreDir: dir, JetStreamMaxStore: 1 << 40,
		})
		must(tb, err)
		s.Start()
		if !s.ReadyForConnections(storetest.Patience) {
			tb.Fatal("NATS does not start")
		}
		cfg.URLs = []string{s.ClientURL()}
		return func() { s.Shutdown(); s.WaitForShutdown() }
	},
}

func withStore(tb testing.TB, kind, dir string, restored bool, use func(store.Store)) {
	cfg := jetstream.DefaultConfig()
	defer servers[kind](tb, dir, &cfg)()
	if restored {
		_, err := backup.MarkRestored(tb.Context(), natslog.Address{URLs: cfg.URLs, Engine: cfg.Engine, Secrets: cfg.Secrets}, false, func(string, uint64, uint64) {})
		must(tb, err)
	}
	s, err := jetstream.New(cfg)
	must(tb, err)
	defer background(tb, s.Run)()
	use(s)
}

func TestPagesBackwardsCrossRestores(t *testing.T) {
	t.Parallel()
	for kind := range servers {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			var want []store.Record
			for round := range 3 {
				withStore(t, kind, dir, round > 0, func(s store.Store) {
					for i := range 4 {
						want = append(want, storetest.Append(t, s, "/a", fmt.Sprint("a", round, i)))
						storetest.Append(t, s, "/b", fmt.Sprint("b", round, i))
					}
					j, q := journalAt(s, storetest.Span(t, s)), newest("/a", 3)
					var got []store.Record
					testenv.Until(t, storetest.Patience, "the start of the log", func() bool {
						f, err := j.FindEarlier(t.Context(), q)
						if err == nil { // a slow machine may run out of time
							got, q.UpTo = slices.Concat(f.Records, got), f.After
						}
						return err == nil && !f.More
					})
					storetest.Same(t, "backwards", got, want)
				})
			}
		})
	}
}
