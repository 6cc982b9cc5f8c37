package engine

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMendFileDoesNotWaitForLaterDamage(t *testing.T) {
	t.Parallel()
	cfg := node(t, "a", three(t), "secret")
	path := filepath.Join(cfg.Dir, mendFile)
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	mustStart(t, cfg)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("after a start without damage, the file is still there: %v", err)
	}
}

// While the other nodes are away, the damaged files may hold the only copy of a confirmed record.
func TestDamagedNodeKeepsItsFilesWhileItsPeersAreAway(t *testing.T) {
	t.Parallel()
	core, logs := observer.New(zap.ErrorLevel)
	cfg := node(t, "a", three(t), "secret")
	cfg.Log = zap.New(core)
	snapshot := filepath.Join(cfg.Dir, raftDir, "_meta_", "snapshots", "snap.1.1")
	if err := os.MkdirAll(filepath.Dir(snapshot), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(snapshot, []byte("bytes that do not end with their checksum"), 0o600); err != nil {
		t.Fatal(err)
	}
	e, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	opened := make(chan error, 1)
	go func() {
		_, err := e.openLogs(ctx)
		opened <- err
	}()
	testenv.Until(t, storetest.Patience, "the node to ask its peers, or to go on", func() bool {
		isWaiting := logs.FilterMessageSnippet("until it can copy from the other nodes").Len() > 0
		return isWaiting || len(opened) > 0
	})
	cancel()

	if err := <-opened; err == nil {
		t.Error("the node has opened its logs, want it to wait until it is stopped")
	}
	if _, err := os.Stat(snapshot); err != nil {
		t.Errorf("got %v, want the damaged file in its place", err)
	}
}
