package jetstream

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/store/engine"
	"github.com/halleycomet/halley/internal/test/storetest"
)

// NATS creates the folder and a block, then meta.inf, and then meta.sum.
func TestNodeThatWasKilledWhileCreatingItsLogStartsAgain(t *testing.T) {
	t.Parallel()
	empty := t.TempDir()
	withStore(t, empty, false, func(s *Store) { must(s.Span(t.Context())) })
	for name, missing := range map[string][]string{
		"before meta.sum":  {"meta.sum"},
		"before meta.inf":  {"meta.sum", "meta.inf"},
		"before the block": {"meta.sum", "meta.inf", "msgs", "halley-extent"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := copyDir(t, empty)
			for _, file := range missing {
				check(t, os.RemoveAll(filepath.Join(dir, streamDir, file)))
			}
			withStore(t, dir, false, func(s *Store) { storetest.Append(t, s, "/a", "1") })
		})
	}
}

func TestLogWithMessagesIsKeptWithoutItsChecksumFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	withStore(t, dir, false, func(s *Store) { storetest.Append(t, s, "/a", "1") })
	check(t, os.Remove(filepath.Join(dir, streamDir, "meta.sum")))

	ctx, cancel := context.WithTimeout(t.Context(), storetest.Patience)
	defer cancel()
	const want = "could not be recovered"
	if err := must(engine.New(engine.Config{Dir: dir})).Run(ctx); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("Run: got %v, want %q", err, want)
	}
	if blocks := must(filepath.Glob(filepath.Join(dir, streamDir, "msgs", "*.blk"))); len(blocks) == 0 {
		t.Error("the blocks are gone")
	}
}
