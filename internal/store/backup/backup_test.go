package backup

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/comet/store/jetstream"
	"github.com/halleycomet/halley/internal/store/logfiles"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/test/storetest"
)

var kinds = map[string]func(*testing.T) site{
	"a node": newNode,
	"NATS":   func(t *testing.T) site { return newNATS(t, &server.Options{}) },
	"encrypting NATS": func(t *testing.T) site {
		return newNATS(t, &server.Options{JetStreamKey: "s3cret", MaxPayload: 16 << 10})
	},
}

func TestBackupRestoresIntoEachKindOfStore(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		from, to string
		records  int
	}{{"a node", "NATS", 2500}, {"NATS", "a node", 2500}, {"encrypting NATS", "encrypting NATS", 2500}, {"a node", "a node", 0}} {
		t.Run(c.from+" to "+c.to, func(t *testing.T) {
			t.Parallel()
			from, to := kinds[c.from](t), kinds[c.to](t)
			comet := from.fill(c.records, func(c *jetstream.Config) { c.MaxAge, c.MaxBytes = 48*time.Hour, 64<<20 })
			want, f := from.records(), from.save()
			lost := storetest.Append(t, comet, "/a/b", "after the backup")
			if f.Messages != uint64(c.records) || f.HasHoles || f.MaxAgeSeconds != 48*3600 || f.MaxBytes != 64<<20 || !slices.Equal(f.Channels, []string{"/a/*"}) {
				t.Errorf("got the summary %+v", f.Summary)
			}
			if mode := must(f.file.Stat()).Mode(); mode != 0o600 {
				t.Errorf("the file has the mode %v", mode)
			}
			to.IsTemporary = to.dir != ""
			mustDo(t, to.restore(f, false))
			if to.IsTemporary {
				to.stop()
				to = nodeOn(t, to.dir)
			}
			to.mustHave(want)

			comet, _ = to.comet()
			if n := len(want); n > 0 {
				last := want[n-1]
				if f.FirstPosition != want[0].Position || f.LastPosition != last.Position || !f.LastTime.Equal(last.Time) {
					t.Errorf("got the summary %+v for the records from %+v to %+v", f.Summary, want[0], last)
				}
				if again := must(comet.Append(t.Context(), entry(n-1).Key, last)); again != last.Position {
					t.Errorf("a repeated key got the position %d, want %d", again, last.Position)
				}
			}
			added := storetest.Append(t, comet, "/a/b", "after the restore")
			if since := must(comet.Declare(t.Context(), []string{"/a/*"})).Since("/a/b"); since <= lost.Position || since >= added.Position {
				t.Errorf("after %d was lost, %d was added, and the log is complete since %d", lost.Position, added.Position, since)
			}
		})
	}
}

func TestLargestRecordsAreCopied(t *testing.T) {
	t.Parallel()
	from, to := newUnpackedNode(t), newUnpackedNode(t)
	comet := from.fill(1)
	for range 2 { // With the headers of a read, it exceeds what NATS sends.
		must(comet.Append(t.Context(), "", store.Record{Channel: "/a/b", Message: bytes.Repeat([]byte("x"), 8<<20-100)}))
	}
	mustDo(t, to.restore(from.save(), false))
	to.mustHave(from.records())
}

func TestFullLogIsCopiedWhileItDropsRecords(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"a node", "NATS"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			from, to := kinds[kind](t), newNATS(t, &server.Options{})
			to.URLs[0] += "-with-a-longer-name"
			comet := from.fill(2000, func(c *jetstream.Config) { c.MaxBytes = 64 << 10 })
			l, info := from.link(), from.info()
			before := from.records()
			for i := range 20 {
				storetest.Append(t, comet, "/a/b", fmt.Sprint("later ", i))
			}
			path := filepath.Join(t.TempDir(), "backup")
			s := must(writeFile(path, l.contents(t.Context(), info), noProgress))
			if s.HasHoles || int(s.Messages) < len(before)-20 {
				t.Fatalf("got %+v of %d records", s, len(before))
			}
			f := must(Open(t.Context(), path, noProgress))
			defer f.Close()
			mustDo(t, to.restore(f, false))
			to.mustHave(before[len(before)-int(s.Messages):])
		})
	}
}

func TestBackupBeginsAgainIfExpiryOvertakesIt(t *testing.T) {
	t.Parallel()
	from := newNATS(t, &server.Options{})
	from.fill(2500, func(c *jetstream.Config) { c.Passive = true })
	shrink := func() {
		cfg := from.info().Config
		cfg.MaxMsgs = 100
		mustDo(t, from.alter(cfg))
	}
	if s, err := Save(t.Context(), Running(from.Address), filepath.Join(t.TempDir(), "backup"), at("copying", shrink)); err != nil || s.Messages != 100 || s.HasHoles {
		t.Errorf("got %+v and the error %v, want the 100 records that are left", s, err)
	}
}

// damage changes a byte of a record in a node's files.
func damage(t *testing.T, dir string, i int) {
	for _, path := range must(filepath.Glob(dir + "/jetstream/*/streams/*/msgs/*.blk")) {
		if offset := bytes.Index(must(os.ReadFile(path)), entry(i).Record.Message); offset >= 0 {
			f := must(os.OpenFile(path, os.O_WRONLY, 0))
			must(f.WriteAt([]byte("!"), int64(offset)))
			mustDo(t, f.Close())
			return
		}
	}
	t.Fatalf("no file has the record %d", i)
}

func TestDamagedRecordFailsTheBackupAndLeavesTheFormerOne(t *testing.T) {
	t.Parallel()
	from := newUnpackedNode(t)
	from.fill(5000) // more than one part
	former := from.save()
	path := former.file.Name()
	_, err := Save(t.Context(), Running(from.Address), path, at("copying", func() { damage(t, from.dir, 4900) }))
	mustFail(t, err, "has lost messages")
	if files := must(os.ReadDir(filepath.Dir(path))); len(files) != 1 || !os.SameFile(must(os.Stat(path)), must(former.file.Stat())) {
		t.Errorf("got the files %v, want only the former backup", files)
	}

	// Now the node knows of the hole, and so do the clients of a restored log.
	f, to := from.save(), newNode(t)
	if !f.HasHoles || f.Messages != 4999 {
		t.Errorf("got the summary %+v", f.Summary)
	}
	mustDo(t, to.restore(f, false))
	to.stop()
	nodeOn(t, to.dir).mustHave(from.records())
	if _, err := os.Stat(filepath.Join(to.dir, "damaged")); err == nil {
		t.Error("the node takes the restored hole for damage")
	}
}

func TestHolesInOtherNATSAreCopiedOnlyIfItKnewThem(t *testing.T) {
	t.Parallel()
	from, to := newNATS(t, &server.Options{}), newNATS(t, &server.Options{})
	l := from.link()
	cfg := l.NewStream(1000)
	cfg.Replicas, cfg.DenyDelete = 1, false
	stream := must(must(js.New(l.conn)).CreateStream(t.Context(), cfg))
	from.fill(2500)
	_, err := Save(t.Context(), Running(from.Address), filepath.Join(t.TempDir(), "backup"), at("copying", func() {
		mustDo(t, errors.Join(stream.DeleteMsg(t.Context(), 2500), stream.DeleteMsg(t.Context(), 3499)))
	}))
	mustFail(t, err, "has lost messages")
	mustDo(t, to.restore(from.save(), false))
	to.mustHave(from.records())
}

func TestBackupFailsIfTheLogIsRestoredMeanwhile(t *testing.T) {
	t.Parallel()
	from := newNode(t)
	from.fill(10)
	_, err := Save(t.Context(), Running(from.Address), filepath.Join(t.TempDir(), "backup"), at("copying", func() {
		info := from.info()
		mustDo(t, natslog.MarkRestored(info, 0, time.Now()))
		mustDo(t, from.alter(info.Config))
	}))
	mustFail(t, err, "was replaced")
}

// overtakenSource is a log whose first copy fails after a message of so many random bytes.
type overtakenSource int

func (size overtakenSource) copyTo(ctx context.Context, progress Progress, write func(contents) (Summary, error)) (Summary, error) {
	f := must(Open(ctx, fixture+".backup", progress))
	defer f.Close()
	message := make([]byte, size)
	rand.Read(message)
	s, err := write(contents{f.contents.header, func(visit func(record) error) error {
		return cmp.Or(visit(record{Sequence: f.contents.First, Subject: []byte("a"), Message: message}), errOvertaken)
	}})
	if errors.Is(err, errOvertaken) {
		return write(f.contents)
	}
	return s, err
}

func TestStreamBeginsAgainOnlyBeforeItsFirstByte(t *testing.T) {
	t.Parallel()
	var stream bytes.Buffer
	must(Send(t.Context(), overtakenSource(200<<10), &stream, noProgress))
	must(Check(&stream, noProgress))
	_, err := Send(t.Context(), overtakenSource(2<<20), &stream, noProgress)
	mustFail(t, err, "a stream cannot begin again")
}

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
