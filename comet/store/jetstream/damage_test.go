package jetstream

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/store/engine"
	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const streamDir = "jetstream/$G/streams/halley-default"

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// appendOrders appends the orders 0 to 8 to a new log, three to a file, and returns the position before them.
func appendOrders(t *testing.T, cfg Config) (start uint64) {
	cfg.MaxBytes = 120_000 // NATS then makes files of 32,000 bytes
	s, err := New(cfg)
	check(t, err)
	defer background(t, s.Run)()
	start = storetest.Span(t, s).Start
	for i := range 9 {
		storetest.Append(t, s, "/orders", fmt.Sprint("order-", i, strings.Repeat(" ", 9000)))
	}
	return start
}

// readOrders returns the numbers of the orders, with a _ for each gap.
func readOrders(t *testing.T, s store.Store, after uint64) (seen string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), storetest.Patience)
	defer cancel()
	for {
		page, err := s.Read(ctx, store.Query{After: after, Channel: "/orders", MaxRecords: 2, MaxBytes: 1 << 20})
		switch lost, isHole := errors.AsType[*store.LostError](err); {
		case isHole:
			seen, page.Through = seen+"_", lost.Through
		case errors.Is(err, store.ErrExpired):
			seen, page.Through = seen+"_", storetest.Span(t, s).Start
		case err != nil:
			t.Fatalf("after %q: %v", seen, err)
		case page.Through == after:
			return seen
		}
		for _, r := range page.Records {
			seen += string(r.Message[len(`{"data":"order-`)])
		}
		after = page.Through
	}
}

// harm changes a file, in which a record begins at an offset. Nil removes the file.
type harm func(data []byte, record int) []byte

func flipBit(offset int) harm {
	return func(data []byte, record int) []byte { data[record+offset] ^= 2; return data }
}

func cutFile(offset int) harm {
	return func(data []byte, record int) []byte { return data[:record+offset] }
}

func removeFile([]byte, int) []byte { return nil }

// findOrder returns the file below a folder that has an order, or nothing.
func findOrder(dir string, order int) (path string, data []byte, record int) {
	_ = filepath.WalkDir(dir, func(p string, _ fs.DirEntry, _ error) error {
		text, _ := os.ReadFile(p)
		at := bytes.Index(text, fmt.Append(nil, "order-", order))
		for next := 0; next <= at; next += int(binary.LittleEndian.Uint32(text[next:]) &^ (1 << 31)) {
			path, data, record = p, text, next
		}
		return nil
	})
	return path, data, record
}

// harmOrder returns what is left of the file. Like a failing disk, it leaves the file's time as it is.
func harmOrder(t *testing.T, dir string, order int, h harm) []byte {
	t.Helper()
	path, data, record := findOrder(dir, order)
	info, err := os.Stat(path)
	check(t, err)
	data = h(data, record)
	if data == nil {
		check(t, os.Remove(path))
		return nil
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	check(t, err)
	_, err = f.Write(data)
	check(t, errors.Join(err, f.Truncate(int64(len(data))), f.Close(), os.Chtimes(path, time.Time{}, info.ModTime())))
	return data
}

func openDir(t *testing.T, dir string) (*Store, *engine.Engine, func()) {
	e, stop := startEngine(t, engine.Config{Dir: dir})
	cfg := DefaultConfig()
	cfg.Engine = e
	return open(t, cfg), e, stop
}

// makeOrders returns the directory of a lone node with the orders, whose log is far from its limits.
func makeOrders(t *testing.T) (dir string, start uint64) {
	dir = t.TempDir()
	e, stop := startEngine(t, engine.Config{Dir: dir})
	defer stop()
	cfg := DefaultConfig()
	cfg.Engine = e
	start = appendOrders(t, cfg)
	storetest.Span(t, open(t, cfg))
	return dir, start
}

func copyDir(t *testing.T, from string) string {
	dir := t.TempDir()
	check(t, os.CopyFS(dir, os.DirFS(from)))
	return dir
}

func TestLoneNodeServesWhatIsWhole(t *testing.T) {
	t.Parallel()
	whole, start := makeOrders(t)
	const headerLength = 22 + len("halley.default.log.orders")
	const crashed, released = "msgs/index.db", "halley-extent"
	for name, c := range map[string]struct {
		order   int
		harm    harm
		want    string
		without string
		running bool
	}{
		"a bit of a message":          {order: 4, harm: flipBit(500), want: "0123_5678"},
		"a bit of a length":           {order: 3, harm: flipBit(1), want: "012_45678"},
		"a bit of a subject":          {order: 5, harm: flipBit(44), want: "01234_678"},
		"a bit of a header's length":  {order: 4, harm: flipBit(headerLength), want: "0123_5678"},
		"a bit of the first record":   {order: 0, harm: flipBit(500), want: "_12345678"},
		"a bit of the last record":    {order: 8, harm: flipBit(500), want: "01234567_"},
		"a bit, after a crash":        {order: 6, harm: flipBit(500), want: "012345_78", without: crashed},
		"a cut file":                  {order: 4, harm: cutFile(100), want: "0123_678"},
		"an empty file":               {order: 3, harm: cutFile(0), want: "012_678"},
		"a cut end, after a crash":    {order: 8, harm: cutFile(0), want: "01234567_", without: crashed},
		"a cut end, of a release":     {order: 7, harm: cutFile(100), want: "0123456_", without: released},
		"no first file":               {order: 0, harm: removeFile, want: "_345678"},
		"no middle file":              {order: 3, harm: removeFile, want: "012_678"},
		"no last file, after a crash": {order: 6, harm: removeFile, want: "012345_", without: crashed},
		"no file at all":              {order: 0, harm: removeFile, want: "_", without: "msgs"},
		"a bit, while it runs":        {order: 4, harm: flipBit(500), want: "0123_5678", running: true},
		"no last file, while it runs": {order: 6, harm: removeFile, want: "012345_", running: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if c.running {
				testenv.NeedRealTime(t)
			}
			dir := copyDir(t, whole)
			stream := filepath.Join(dir, streamDir)
			var left []byte
			if !c.running {
				left = harmOrder(t, stream, c.order, c.harm)
			}
			if c.without != "" {
				check(t, os.RemoveAll(filepath.Join(stream, c.without)))
			}
			s, e, stop := openDir(t, dir)
			if c.running {
				storetest.Span(t, s)
				left = harmOrder(t, stream, c.order, c.harm)
			}
			if got := readOrders(t, s, start); got != c.want || !e.Damaged() {
				t.Fatalf("read %s, want %s; damaged: %t", got, c.want, e.Damaged())
			}
			if next := storetest.Append(t, s, "/orders", "order-9"); next.Position <= start+9 {
				t.Errorf("the position %d is used twice", next.Position)
			}
			stop()
			kept, _ := filepath.Glob(dir + "/damaged/*/*/*.blk")
			inUse, _ := filepath.Glob(stream + "/msgs/*.blk")
			if len(left) > 0 && !slices.ContainsFunc(append(kept, inUse...), func(path string) bool {
				data, _ := os.ReadFile(path)
				return bytes.Equal(data, left)
			}) {
				t.Error("the damaged file was not kept")
			}

			// The hole stays, and is not reported again.
			check(t, os.RemoveAll(filepath.Join(dir, "damaged")))
			s, e, _ = openDir(t, dir)
			if got := readOrders(t, s, start); got != c.want+"9" || e.Damaged() {
				t.Errorf("after a restart: read %s; damaged: %t", got, e.Damaged())
			}
		})
	}
}

func TestUnconfirmedWriteIsNoDamage(t *testing.T) {
	t.Parallel()
	dir, start := makeOrders(t)
	harmOrder(t, dir, 8, func(data []byte, _ int) []byte { return append(data, data[:100]...) })
	s, e, _ := openDir(t, dir)
	storetest.Append(t, s, "/orders", "order-9")
	if got := readOrders(t, s, start); got != "0123456789" || e.Damaged() {
		t.Errorf("read %s; damaged: %t", got, e.Damaged())
	}
}

// A log begins with a file that has only a tombstone. If no message fits beside it, NATS forgets that file at its next
// start, and never removes it.
func TestFileThatNATSLeavesBehindIsNoDamage(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for run, appends := range []int{1, 4, 0} {
		e, stopEngine := startEngine(t, engine.Config{Dir: dir})
		cfg := DefaultConfig()
		cfg.Engine, cfg.MaxBytes = e, 120_000
		s := must(New(cfg))
		stop := background(t, s.Run)
		for i := range appends {
			storetest.Append(t, s, "/a", fmt.Sprint(run, i, strings.Repeat(" ", 40_000)))
		}
		stop()
		stopEngine()
		if e.Damaged() {
			t.Fatalf("damage in run %d, with %v", run, must(os.ReadDir(filepath.Join(dir, streamDir, "msgs"))))
		}
	}
}

func TestLogWithoutItsDescriptionIsLeftAlone(t *testing.T) {
	t.Parallel()
	whole, _ := makeOrders(t)
	for _, name := range []string{"meta.inf", "meta.sum"} {
		dir := copyDir(t, whole)
		check(t, os.Remove(filepath.Join(dir, streamDir, name)))
		e, err := engine.New(engine.Config{Dir: dir})
		check(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), storetest.Patience)
		err = e.Run(ctx)
		cancel()
		if path, _, _ := findOrder(dir, 4); err == nil || path == "" {
			t.Errorf("without %s: %v; the orders are in %q", name, err, path)
		}
	}
}

func TestFollowAndSeekStopAtAHole(t *testing.T) {
	t.Parallel()
	dir, start := makeOrders(t)
	harmOrder(t, dir, 4, flipBit(500))
	s, _, _ := openDir(t, dir)
	f := storetest.Follow(t, s, start, nil)
	f.Expires(t)
	after, err := s.Seek(t.Context(), f.Wait(t, 4)[3].Time.Add(1))
	check(t, err)
	if got := readOrders(t, s, after); got != "_5678" {
		t.Errorf("read %s", got)
	}
}

func TestOwnNATSWithAHole(t *testing.T) {
	t.Parallel()
	cfg := remote("nats://" + ownNATS(t, &server.Options{}))
	s, err := New(cfg)
	check(t, err)
	conn, err := s.dial(t.Context(), s.cfg.address(), 0)
	check(t, err)
	defer conn.Close()
	api, err := js.New(conn, js.WithDefaultTimeout(storetest.Patience))
	check(t, err)
	config := s.names.NewStream(1000)
	config.Replicas, config.DenyDelete, config.MaxAge, config.MaxBytes = 1, false, DefaultMaxAge, 120_000
	stream, err := api.CreateStream(t.Context(), config)
	check(t, err)
	start := appendOrders(t, cfg)
	check(t, errors.Join(stream.DeleteMsg(t.Context(), start+4), stream.DeleteMsg(t.Context(), start+9)))
	if got := readOrders(t, open(t, cfg), start); got != "012_4567_" {
		t.Errorf("read %s", got)
	}
}
