package accesslog

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"go.uber.org/zap"
)

func testEntry() *Entry {
	now := time.Date(2026, 11, 22, 20, 0, 0, 0, time.UTC)
	return &Entry{
		Request: Request{
			Client: netip.MustParseAddr("10.0.0.7"), Method: []byte("GET"), Target: []byte("/a\"\n\xff\x7f"), Proto: []byte("HTTP/1.1"),
			Host: []byte("h"), Agent: []byte(`\a`), TLS: 0x304,
		},
		Began: now.Add(-time.Second), Ended: now, Waited: 250 * time.Millisecond, Comet: "a",
		Reason: "cookie", Kind: "page", By: "comet", Status: 200, In: 1, Out: 2,
	}
}

func TestAccessLines(t *testing.T) {
	e := testEntry()
	for want, got := range map[string]string{
		`{"time":"2026-11-22T20:00:00.000Z","client":"10.0.0.7","kind":"page","method":"GET","path":"/a\"\u000a` + "\ufffd" + `\u007f","proto":"HTTP/1.1","host":"h","status":200,"in":1,"out":2,"seconds":1.000000,"waited":0.250000,"by":"comet","comet":"a","reason":"cookie","agent":"\\a","tls":"TLS 1.3"}` + "\n": string(appendJSON(nil, e)),
		`10.0.0.7 - - [22/Nov/2026:20:00:00 +0000] "GET /a\"\x0a\xff\x7f HTTP/1.1" 200 2 "-" "\\a"` + "\n": string(appendCombined(nil, e)),
	} {
		if got != want {
			t.Errorf("got  %swant %s", got, want)
		}
	}
}

// A rotated file is reopened. A full disk only drops lines, which are counted.
func TestAccessLogAndItsFile(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		file := filepath.Join(dir, "access.log")
		run := func(path string) (*Log, func()) {
			l, err := Open(path, JSON, zap.NewNop(), NewMetrics())
			if err != nil {
				t.Fatal(err)
			}
			return l, l.Start()
		}
		has := func(file string) int {
			text, _ := os.ReadFile(file)
			return strings.Count(string(text), "\n")
		}
		l, end := run(file)
		l.Append(testEntry())
		waitFor(t, "the first line", func() bool { return has(file) == 1 })
		if err := os.Rename(file, file+".1"); err != nil {
			t.Fatal(err)
		}
		waitFor(t, "the file is there again", func() bool { _, err := os.Stat(file); return err == nil })
		l.Append(testEntry())
		end()
		if has(file) != 1 || has(file+".1") != 1 || testutil.ToFloat64(l.metrics.written) != 2 {
			t.Errorf("%d and %d lines, %v written", has(file+".1"), has(file), testutil.ToFloat64(l.metrics.written))
		}

		if _, err := os.Stat("/dev/full"); err == nil {
			l, end := run("/dev/full")
			l.Append(testEntry())
			waitFor(t, "the failure is counted", func() bool { return testutil.ToFloat64(l.metrics.failed) == 1 })
			end()
		}

		// Nobody writes: the queue is bounded.
		l = &Log{metrics: NewMetrics(), lines: make(chan *line, maxLines)}
		for range maxLines + 5 {
			l.Append(testEntry())
		}
		if n := testutil.ToFloat64(l.metrics.dropped); n != 5 {
			t.Errorf("%v dropped", n)
		}
		if _, err := Open(dir, JSON, zap.NewNop(), NewMetrics()); err == nil || !strings.Contains(err.Error(), dir) {
			t.Errorf("a directory: %v", err)
		}
	})
}

// Queued lines are written at the end, a line larger than the buffer is counted at once, and writing resumes after a
// failure.
func TestAccessLogWritesAll(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	read := make(chan struct{})
	go func() { defer close(read); _, _ = io.Copy(&got, r) }()
	l := &Log{path: "pipe", log: zap.NewNop(), metrics: NewMetrics(), lines: make(chan *line, maxLines), file: w}
	l.out = bufio.NewWriterSize(w, bufferSize)
	long := func(n int) *line { return &line{text: append(bytes.Repeat([]byte("x"), n-1), '\n')} }
	l.writeLine(long(2 * bufferSize))
	if n := testutil.ToFloat64(l.metrics.written); n != 1 {
		t.Errorf("%v written", n)
	}
	w.SetWriteDeadline(time.Unix(1, 0))
	l.writeLine(long(10))
	l.flush()
	if n := testutil.ToFloat64(l.metrics.failed); n != 1 || !l.failing {
		t.Errorf("%v failed", n)
	}
	w.SetWriteDeadline(time.Time{})
	l.writeLine(long(10))
	l.flush()
	if n := testutil.ToFloat64(l.metrics.written); n != 2 || l.failing {
		t.Errorf("%v written, failing %v", n, l.failing)
	}
	for range 100 {
		l.lines <- long(10)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	l.run(ctx)
	<-read
	if n := strings.Count(got.String(), "\n"); n != 102 || testutil.ToFloat64(l.metrics.written) != 102 {
		t.Errorf("%d lines, %v written", n, testutil.ToFloat64(l.metrics.written))
	}
}

func waitFor(t *testing.T, what string, cond func() bool) {
	t.Helper()
	testenv.Until(t, 20*time.Second, what, cond)
}

func TestJSONHasNoControlCharacters(t *testing.T) {
	t.Parallel()
	if got, want := string(appendJSONString(nil, []byte("é\u009b2J\u202e"))), `"é\u009b2J\u202e"`; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
