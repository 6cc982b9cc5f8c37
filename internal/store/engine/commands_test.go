package engine

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/halleycomet/halley/internal/store/readwire"
)

func TestVerificationCountsRecordsAndFindsDamage(t *testing.T) {
	t.Parallel()
	cfg := stoppedNodeWith(t, "first", "second", "third")
	if got, want := verify(newLogSet(cfg), defaultLog.Stream), (readwire.Verified{Records: 3, End: 103}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	blocks, _ := filepath.Glob(filepath.Join(cfg.Dir, streamsDir, defaultLog.Stream, "msgs", "*.blk"))
	for _, path := range blocks {
		data, err := os.ReadFile(path)
		if err == nil {
			err = os.WriteFile(path, bytes.Replace(data, []byte("second"), []byte("sec!nd"), 1), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if got := verify(newLogSet(cfg), defaultLog.Stream); got.Fault == "" {
		t.Errorf("got %+v for a damaged record, want a fault", got)
	}
}
