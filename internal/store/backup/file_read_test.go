package backup

import (
	"bytes"
	"os"
	"testing"

	"github.com/halleycomet/halley/internal/store/readwire"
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
		"a long subject":          {record{Sequence: h.First, Subject: make([]byte, readwire.MaxSubject+1)}, "a field has 60001 bytes"},
		"a long header":           {record{Sequence: h.First, Subject: subject, Header: make([]byte, readwire.MaxPart+1)}, "a field has 33554433 bytes"},
		"a long message":          {record{Sequence: h.First, Subject: subject, Message: make([]byte, readwire.MaxPart+1)}, "a field has 33554433 bytes"},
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
