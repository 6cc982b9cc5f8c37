package engine

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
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
