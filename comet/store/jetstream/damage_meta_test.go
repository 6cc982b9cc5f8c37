package jetstream

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/store/engine"
	"github.com/halleycomet/halley/internal/test/storetest"
)

func TestOnlyAnInterruptedMetadataWriteIsCompleted(t *testing.T) {
	t.Parallel()
	whole := t.TempDir()
	var kept store.Record
	var oldSum []byte
	withStore(t, whole, false, func(s *Store) {
		kept = storetest.Append(t, s, "/a", "1")
		oldSum = must(os.ReadFile(filepath.Join(whole, streamDir, "meta.sum")))
		must(s.Declare(t.Context(), []string{"/a"}))
	})
	meta := must(os.ReadFile(filepath.Join(whole, streamDir, "meta.inf")))
	for name, c := range map[string]struct {
		meta    []byte
		newerBy time.Duration // than meta.sum
		starts  bool
	}{
		"valid and newer":     {meta, time.Second, true},
		"valid but older":     {meta, -time.Second, false},
		"valid but as old":    {meta, 0, false},
		"newer but truncated": {meta[:len(meta)/2], time.Second, false},
		"of another stream":   {bytes.ReplaceAll(meta, []byte("halley-default"), []byte("halley-other")), time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, then := copyDir(t, whole), time.Now().Add(-time.Hour)
			metaPath, sumPath := filepath.Join(dir, streamDir, "meta.inf"), filepath.Join(dir, streamDir, "meta.sum")
			check(t, errors.Join(os.WriteFile(metaPath, c.meta, 0o600), os.Chtimes(metaPath, then, then.Add(c.newerBy)),
				os.WriteFile(sumPath, oldSum, 0o600), os.Chtimes(sumPath, then, then)))
			if c.starts {
				withStore(t, dir, false, func(s *Store) {
					storetest.Same(t, "Read", storetest.ReadAll(t, s, kept.Position-1, "/a"), []store.Record{kept})
				})
				return
			}
			ctx, cancel := context.WithTimeout(t.Context(), storetest.Patience)
			defer cancel()
			const want = "could not be recovered"
			if err := must(engine.New(engine.Config{Dir: dir})).Run(ctx); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("Run: got %v, want %q", err, want)
			}
			if got := must(os.ReadFile(sumPath)); !bytes.Equal(got, oldSum) {
				t.Errorf("meta.sum: got %s, want %s", got, oldSum)
			}
		})
	}
}
