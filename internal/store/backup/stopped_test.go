package backup

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/comet/store/jetstream"
	"github.com/halleycomet/halley/internal/store/logfiles"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/test/storetest"
)

var defaultLog = natslog.LayoutOf(natslog.DefaultName)

func stoppedIn(dir string) Stopped {
	return Stopped{Folder: filepath.Join(dir, "jetstream", "$G", "streams", defaultLog.Stream)}
}

// agedDirectory returns that of a stopped node with a limit of a day, and with a message of each age.
func agedDirectory(t *testing.T, ages ...time.Duration) string {
	const first = 1000
	dir, cfg := t.TempDir(), defaultLog.NewStream(first)
	cfg.Replicas, cfg.MaxAge, cfg.MaxBytes, cfg.Duplicates = 1, jetstream.DefaultMaxAge, jetstream.DefaultMaxBytes, natslog.DuplicateWindow
	var archive bytes.Buffer
	snapshot := must(logfiles.NewSnapshot(&archive, cfg.Name, must(json.Marshal(struct {
		Created time.Time
		js.StreamConfig
	}{time.Now(), cfg}))))
	for i, age := range ages {
		r := logfiles.Record{Sequence: first + uint64(i), Time: time.Now().Add(-age).UnixNano(), Subject: []byte(defaultLog.Log + "a"), Message: []byte("{}")}
		mustDo(t, snapshot.Add(r))
	}
	mustDo(t, snapshot.Close(first+uint64(len(ages))-1))
	for files := tar.NewReader(&archive); ; {
		file, err := files.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		mustDo(t, err)
		mustDo(t, logfiles.WriteFile(filepath.Join(stoppedIn(dir).Folder, file.Name), must(io.ReadAll(files))))
	}
}

const day = 24 * time.Hour

// filesIn returns the content of all files by their paths, and the folders.
func filesIn(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	mustDo(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		text, _ := os.ReadFile(path)
		files[path] = string(text)
		return err
	}))
	return files
}

func saveStopped(t *testing.T, dir string, progress Progress) (*File, error) {
	path := filepath.Join(t.TempDir(), "backup")
	if _, err := Save(t.Context(), stoppedIn(dir), path, progress); err != nil {
		return nil, err
	}
	f := must(Open(t.Context(), path, noProgress))
	t.Cleanup(func() { f.Close() })
	return f, nil
}

func TestBackupOfAnOldDirectoryHasAllAndChangesNothing(t *testing.T) {
	t.Parallel()
	dir := agedDirectory(t, 3*day, 2*day)
	before := filesIn(t, dir)
	if f := must(saveStopped(t, dir, noProgress)); f.Messages != 2 || f.MaxAgeSeconds != day.Seconds() {
		t.Errorf("got %+v, want both messages and the limit of a day", f.Summary)
	}
	if after := filesIn(t, dir); !maps.Equal(after, before) {
		t.Errorf("the directory had %q, and has %q", before, after)
	}
}

// The oldest file still has records that the limit has dropped. After a crash, NATS's index does not say which.
func TestBackupOfAStoppedNodeHasWhatTheNodeServes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		maxBytes int64
		prepare  func(site)
		after    string // a file that is removed after the stop
	}{
		"full":               {64 << 10, func(site) {}, ""},
		"full, and crashed":  {64 << 10, func(site) {}, "msgs/index.db"},
		"dropped in another": {0, func(s site) { cfg := s.info().Config; cfg.MaxMsgs = 100; mustDo(s, s.alter(cfg)) }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from, to := newNode(t), newNode(t)
			from.fill(2000, func(cfg *jetstream.Config) { cfg.MaxBytes = c.maxBytes })
			c.prepare(from)
			want := from.records()
			from.stop()
			if c.after != "" {
				mustDo(t, os.Remove(filepath.Join(stoppedIn(from.dir).Folder, c.after)))
			}
			mustDo(t, to.restore(must(saveStopped(t, from.dir, noProgress)), false))
			to.mustHave(want)
		})
	}
}

func TestNodeStartsDuringTheBackupOfItsDirectory(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	s.fill(2500)
	s.stop()
	f := must(saveStopped(t, s.dir, at("copying", func() {
		comet, _ := nodeOn(t, s.dir).comet()
		storetest.Append(t, comet, "/a/b", "later")
	})))
	if f.Messages != 2500 {
		t.Errorf("got %+v, want the 2500 messages from before", f.Summary)
	}
}

func TestBackupOfAStoppedNodeFailsAtDamage(t *testing.T) {
	t.Parallel()
	s := newUnpackedNode(t)
	s.fill(2500)
	s.stop()
	_, err := saveStopped(t, s.dir, at("copying", func() { damage(t, s.dir, 2400) }))
	mustFail(t, err, "has changed at the record")
	_, err = saveStopped(t, s.dir, noProgress)
	mustFail(t, err, "the log is damaged")

	salvaged := stoppedIn(s.dir)
	salvaged.IsReplica = true
	if got := must(Save(t.Context(), salvaged, filepath.Join(t.TempDir(), "backup"), noProgress)); got.Messages != 2499 || !got.HasHoles {
		t.Errorf("got %+v, want the 2499 intact messages and a hole", got)
	}

	// The node leaves a hole, which a backup may have.
	nodeOn(t, s.dir).stop()
	if f := must(saveStopped(t, s.dir, noProgress)); f.Messages != 2499 || !f.HasHoles {
		t.Errorf("got %+v, want 2499 messages and a hole", f.Summary)
	}
	mustDo(t, os.WriteFile(filepath.Join(stoppedIn(s.dir).Folder, "meta.inf"), []byte("{}"), 0o600))
	_, err = saveStopped(t, s.dir, noProgress)
	mustFail(t, err, "meta.inf has damaged bytes")
}

func TestNothingExpiresBeforeACometHasSetItsLimit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		command func(site) site
		maxAge  time.Duration
		want    int
	}{
		"a higher limit": {func(s site) site { return s }, 4 * day, 3},
		"the same limit": {func(s site) site { return s }, day, 1},
		"no setting":     {func(s site) site { return s }, 0, 1},
		"a restore":      {func(s site) site { must(MarkRestored(s.Context(), s.Address, false, noProgress)); return s }, 4 * day, 3},
		"a move":         {func(s site) site { to := newNode(s.T); mustDo(s, s.moveTo(to)); return to }, 4 * day, 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := c.command(nodeOn(t, agedDirectory(t, 3*day, 2*day, time.Hour)))
			s.fill(0, func(cfg *jetstream.Config) { cfg.MaxAge = c.maxAge })
			if got := s.records(); len(got) != c.want {
				t.Errorf("got %d messages, want %d", len(got), c.want)
			}
		})
	}
}
