package jetstream

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"testing"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/store/engine"
	"github.com/halleycomet/halley/internal/test/storetest"
)

// movableNode is a node whose directory can change while a comet runs.
type movableNode struct {
	engine atomic.Pointer[engine.Engine]
	stop   func()
}

func (n *movableNode) InProcessConn() (net.Conn, error) { return n.engine.Load().InProcessConn() }

// restartOn stops the node if it runs, and starts it on a directory.
func (n *movableNode) restartOn(t *testing.T, dir string) {
	if n.stop != nil {
		n.stop()
	}
	e, stop := startEngine(t, engine.Config{Dir: dir})
	n.engine.Store(e)
	n.stop = stop
}

func TestLogThatRevertsUnderACometIsMarked(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		// The node takes one record on each of these directories in turn. The snapshot has only the first record.
		second, third string
		wantMark      bool
	}{
		"a restart":                   {"own", "own", false},
		"a snapshot":                  {"own", "snapshot", true},
		"an empty volume for a while": {"empty", "own", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dirs := map[string]string{"own": t.TempDir(), "snapshot": t.TempDir(), "empty": t.TempDir()}
			var node movableNode
			node.restartOn(t, dirs["own"])
			cfg := DefaultConfig()
			cfg.Engine = &node
			s := open(t, cfg)
			first, log := storetest.Append(t, s, "/a", "first"), storetest.Span(t, s).Log
			node.stop()
			if err := os.CopyFS(dirs["snapshot"], os.DirFS(dirs["own"])); err != nil {
				t.Fatal(err)
			}
			node.restartOn(t, dirs[c.second])
			second := storetest.Append(t, s, "/a", "second")
			node.restartOn(t, dirs[c.third])
			third := storetest.Append(t, s, "/a", "third")

			if third.Position <= second.Position {
				t.Errorf("got the position %d after %d, want a higher one", third.Position, second.Position)
			}
			_, err := s.Read(t.Context(), store.Query{After: second.Position, Channel: "/a", MaxRecords: 1})
			isMarked := storetest.Span(t, s).Log != log
			if isMarked != c.wantMark || errors.Is(err, store.ErrExpired) != c.wantMark {
				t.Errorf("marked: %t, and a read after the second record gives %v; want a mark and a gap: %t", isMarked, err, c.wantMark)
			}
			want := []store.Record{first, second, third}
			if c.wantMark {
				want = []store.Record{first, third}
			}
			storetest.Same(t, "the log", storetest.ReadAll(t, s, first.Position-1, "/a"), want)
		})
	}
}

func TestRestartCausesNoGap(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var node movableNode
	node.restartOn(t, dir)
	cfg := DefaultConfig()
	cfg.Engine = &node
	s := open(t, cfg)
	empty := storetest.Span(t, s)
	f := storetest.Follow(t, s, empty.End, nil)
	var want []store.Record
	for _, data := range []string{"", "first", "", "", "second"} {
		node.restartOn(t, dir)
		if span := storetest.Span(t, s); span.Log != empty.Log || span.Start != empty.Start || span.End <= empty.End {
			t.Errorf("got the span %+v after %+v, want only a higher end", span, empty)
		}
		if data != "" {
			want = append(want, storetest.Append(t, s, "/a", data))
		}
	}
	storetest.Same(t, "Follow", f.Wait(t, 2), want)
	storetest.Same(t, "Read", storetest.ReadAll(t, s, empty.End, "/a"), want)
}

func TestCopiedDirectoryIssuesNoPositionTwice(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var kept, lost store.Record
	withStore(t, dir, false, func(s *Store) { kept = storetest.Append(t, s, "/a", "kept") })
	copied := copyDir(t, dir)
	withStore(t, dir, false, func(s *Store) { lost = storetest.Append(t, s, "/a", "lost") })
	withStore(t, copied, false, func(s *Store) {
		added := storetest.Append(t, s, "/a", "added")
		if _, err := s.Read(t.Context(), store.Query{After: lost.Position, Channel: "/a"}); !errors.Is(err, store.ErrExpired) {
			t.Errorf("a read after the lost position %d gives %v, although %d was added", lost.Position, err, added.Position)
		}
		storetest.Same(t, "after the copy's end", storetest.ReadAll(t, s, kept.Position, "/a"), []store.Record{added})
	})
}
