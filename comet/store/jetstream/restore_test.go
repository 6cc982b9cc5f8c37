package jetstream

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/store/backup"
	"github.com/halleycomet/halley/internal/store/engine"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/test/storetest"
)

// markRestored does what comet store-restore does without a file.
func markRestored(t *testing.T, cfg Config) (backup.Summary, error) {
	return backup.MarkRestored(t.Context(), cfg.address(), false, func(string, uint64, uint64) {})
}

// withStore runs a node on a directory for the time of a call.
func withStore(t *testing.T, dir string, restored bool, use func(*Store)) {
	e, stop := startEngine(t, engine.Config{Dir: dir})
	defer stop()
	cfg := DefaultConfig()
	cfg.Engine = e
	if restored {
		must(markRestored(t, cfg))
	}
	s := must(New(cfg))
	defer background(t, s.Run)()
	use(s)
}

func TestRestoredLogIssuesNoPositionTwice(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var kept []store.Record
	withStore(t, dir, false, func(s *Store) {
		must(s.Declare(t.Context(), []string{"/a"}))
		kept = append(kept, storetest.Append(t, s, "/a", "first"))
	})
	for round := range 2 {
		copied := t.TempDir()
		if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		var lost store.Record
		withStore(t, dir, false, func(s *Store) { lost = storetest.Append(t, s, "/a", "lost") })
		dir = copied
		withStore(t, dir, true, func(s *Store) {
			span := storetest.Span(t, s)
			if since := must(s.Declare(t.Context(), []string{"/a"})).Since("/a"); since != span.End || since <= lost.Position {
				t.Errorf("after %d, the log has %+v, and is complete since %d", lost.Position, span, since)
			}
			f := storetest.Follow(t, s, span.End, nil)
			added := storetest.Append(t, s, "/a", fmt.Sprint(round))
			kept = append(kept, added)
			followed := f.Wait(t, 1)
			storetest.Same(t, "Follow", followed, []store.Record{added})
			storetest.Same(t, "Read", storetest.ReadAll(t, s, span.Start, "/a"), kept)
			if got := must(s.Seek(t.Context(), followed[0].Time)); got != span.End {
				t.Errorf("Seek: %d, want %d", got, span.End)
			}
			if _, err := s.Read(t.Context(), store.Query{After: lost.Position, Channel: "/a"}); !errors.Is(err, store.ErrExpired) {
				t.Errorf("Read after a lost position: %v", err)
			}
			storetest.Follow(t, s, lost.Position, nil).Expires(t)
		})
	}
}

func TestLogInUseIsNotMarkedAsRestored(t *testing.T) {
	t.Parallel()
	cfg := embedded(t)
	if _, err := markRestored(t, cfg); err == nil {
		t.Error("a store without a log was accepted")
	}
	s := open(t, cfg)
	conn, _ := operator(t, s)
	s.names.AnnounceUse(conn) // on a slow machine, s may be between two connections
	must(conn.RTT())
	if _, err := markRestored(t, cfg); !errors.Is(err, natslog.ErrInUse) {
		t.Errorf("MarkRestored: %v", err)
	}
}
