package backup

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/test/storetest"
)

// The checksum of these files is right.
func TestImpossibleRecordIsRefused(t *testing.T) {
	t.Parallel()
	h, _, err := check(bytes.NewReader(must(os.ReadFile(fixture+".backup"))), noProgress)
	mustDo(t, err)
	subject := []byte("a")
	for name, c := range map[string]struct {
		record record
		want   string
	}{
		"a long subject":          {record{Sequence: h.First, Subject: make([]byte, natslog.MaxRecordSubject+1)}, "a field has 60001 bytes"},
		"a long header":           {record{Sequence: h.First, Subject: subject, Header: make([]byte, natslog.MaxRecordPart+1)}, "a field has 33554433 bytes"},
		"a long message":          {record{Sequence: h.First, Subject: subject, Message: make([]byte, natslog.MaxRecordPart+1)}, "a field has 33554433 bytes"},
		"no subject":              {record{Sequence: h.First}, "a record is impossible"},
		"a header without an end": {record{Sequence: h.First, Subject: subject, Header: []byte("NATS/1.0\r\n")}, "a record is impossible"},
		"beyond the last":         {record{Sequence: h.Last + 1, Subject: subject}, "a record is impossible"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var file bytes.Buffer
			must(encode(&file, contents{h, func(visit func(record) error) error { return visit(c.record) }}, noProgress))
			_, err := readAll(file.Bytes())
			mustFail(t, err, c.want)
		})
	}
}

func TestOnlyACutBackupIsReadFromItsNewestWholePartialFile(t *testing.T) {
	t.Parallel()
	s := newNode(t)
	c := s.fill(1)
	older := must(os.ReadFile(s.save().path))
	storetest.Append(t, c, "/a/x", "newer")
	path := must(filepath.EvalSymlinks(s.save().path))
	newer := must(os.ReadFile(path))
	for suffix, text := range map[string][]byte{"a": older, "b": newer, "c": older, "d": newer[:len(newer)-1]} {
		mustDo(t, os.WriteFile(filepath.Join(filepath.Dir(path), partialPrefixOf(path)+suffix), text, 0o600))
	}
	for _, c := range []struct {
		text []byte
		want uint64
	}{{nil, 2}, {newer[:5], 2}, {newer[:len(firstLine)+3], 2}, {newer[:len(newer)-1], 2}, {older, 1}, {[]byte("another file"), 0}} {
		mustDo(t, os.WriteFile(path, c.text, 0o600))
		got, hasNotified := uint64(0), false
		f, err := OpenOrPartial(t.Context(), path, noProgress, func(string) { hasNotified = true })
		if err == nil {
			got = f.Messages
			f.Close()
		}
		if got != c.want || hasNotified != (c.want == 2) {
			t.Errorf("%d bytes: got %d messages, %v and a notice: %t, want %d", len(c.text), got, err, hasNotified, c.want)
		}
	}
}
