package engine

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// A node can miss the moment in which a restore has deleted the stream.
func TestReplacedStreamIsNotTakenForDamaged(t *testing.T) {
	t.Parallel()
	logs := newLogSet(Config{Dir: t.TempDir()})
	folder := filepath.Join(logs.dir, "halley-default")
	create := func(meta string) {
		if err := errors.Join(os.RemoveAll(folder), os.MkdirAll(folder, 0o700), os.WriteFile(filepath.Join(folder, "meta.inf"), []byte(meta), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	create(`{"Created":"2030-01-01T00:00:00Z"}`)
	if err := logs.find("halley-default").NoteEnd(100); err != nil {
		t.Fatal(err)
	}
	w := watcher{logs: logs}
	for _, step := range []struct {
		meta       string
		wantDamage bool
	}{{`{"Created":"2030-01-01T00:00:00Z"}`, true}, {`{"Created":"2030-01-02T00:00:00Z"}`, false}} {
		create(step.meta)
		if findings := errors.Join(w.findFlaws(false)...); (findings != nil) != step.wantDamage {
			t.Errorf("%s: got %v; want damage: %t", step.meta, findings, step.wantDamage)
		}
	}
}
