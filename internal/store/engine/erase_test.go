package engine

import (
	"bytes"
	"cmp"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/store/readwire"
	"github.com/halleycomet/halley/internal/test/storetest"
)

func TestErasureWaitsWhileANodeIsBehindOrHasAFormerLog(t *testing.T) {
	t.Parallel()
	cfg, present := stoppedNodeWith(t, "first"), natslog.Erasure{Stream: defaultLog.Stream, First: 101, UpTo: 101}
	e, _ := mustStart(t, cfg)
	for _, c := range []struct {
		request      natslog.Erasure
		folder, want string
	}{
		{natslog.Erasure{Stream: "halley-other"}, "other", errBehind.Error()},
		{natslog.Erasure{Stream: present.Stream, First: 101, UpTo: 102}, "other", errBehind.Error()},
		{natslog.Erasure{Stream: present.Stream, First: 102, UpTo: 101}, "other", errBehind.Error()},
		{present, streamsDir + "/." + present.Stream, "of a deleted stream"},
		{present, raftDir + "/S-R3F-former", "of a deleted stream"},
		{present, raftDir + "/" + metaGroup, ""},
	} {
		folder := filepath.Join(cfg.Dir, c.folder)
		if err := os.MkdirAll(folder, 0o700); err != nil {
			t.Fatal(err)
		}
		got := faultText(e.prepareErasure(e.serving.Load(), newLogSet(cfg), &erasure{Erasure: c.request}))
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got the fault %q", c, got)
		}
		if err := os.Remove(folder); err != nil {
			t.Fatal(err)
		}
	}
}

// That command takes a response without a fault for proof that no file has the messages.
func TestCommandOfTheLastReleaseGetsAFault(t *testing.T) {
	t.Parallel()
	cfg := stoppedNodeWith(t, "first")
	e, _ := mustStart(t, cfg)
	if got := e.answerErasure(e.serving.Load(), newLogSet(cfg), []byte(`{"stream":"halley-default","first":101}`)); got.Fault == "" {
		t.Errorf("got %+v, want a fault", got)
	}
}

func TestHalfOverwrittenRecordIsNoDamageAtTheStart(t *testing.T) {
	t.Parallel()
	cfg := stoppedNodeWith(t, "torn-expired", "kept")
	dir := filepath.Join(cfg.Dir, streamsDir, defaultLog.Stream)
	blocks, _ := filepath.Glob(filepath.Join(dir, "msgs", "*.blk"))
	var meta struct{ Created string }
	log := newLogSet(cfg).find(defaultLog.Stream)
	text, err := log.ReadMeta()
	err = cmp.Or(err, json.Unmarshal(text, &meta), log.NoteStart(102))
	err = cmp.Or(err, os.WriteFile(filepath.Join(dir, "halley-blanking"), []byte("102 "+meta.Created), 0o600))
	for _, path := range blocks {
		data, unread := os.ReadFile(path)
		err = cmp.Or(err, unread, os.WriteFile(path, bytes.Replace(data, []byte("torn-"), make([]byte, 5), 1), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	_, stop := mustStart(t, cfg)
	stop()
	if _, err := os.Stat(filepath.Join(cfg.Dir, damagedDir)); err == nil || storetest.FilesWith(cfg.Dir, "expired") != nil {
		t.Errorf("the node has found damage, or has the message in %q", storetest.FilesWith(cfg.Dir, "expired"))
	}
	if got, want := verify(newLogSet(cfg), defaultLog.Stream), (readwire.Verified{Records: 1, End: 102}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
