package engine

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/test/storetest"
)

func TestVerificationCountsRecordsAndFindsDamage(t *testing.T) {
	t.Parallel()
	cfg := stoppedNodeWith(t, "first", "second", "third")
	if got, want := verify(newLogSet(cfg), defaultLog.Stream), (natslog.Verified{Records: 3, End: 103}); got != want {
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

// A program of 0.11.0 waits for as many different names as there are nodes, before it erases or packs.
func TestAnswerToTheCensusNamesTheNode(t *testing.T) {
	t.Parallel()
	e, _ := mustStart(t, Config{Dir: t.TempDir()})
	response, err := apiOf(t, e).Conn().Request(natslog.CensusSubject, []byte(defaultLog.Stream), storetest.Patience)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := string(response.Data), `{"node":"`+e.serving.Load().Name()+`"}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
