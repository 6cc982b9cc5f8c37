package backup

import (
	"bytes"
	"os"
	"testing"
)

// The checksum of these files is right.
func TestImpossibleRecordIsRefused(t *testing.T) {
	t.Parallel()
	whole := must(os.ReadFile(fixture + ".backup"))
	h := must(decode(bytes.NewReader(whole), int64(len(whole)))).header
	subject := []byte("a")
	for name, c := range map[string]struct {
		record record
		want   string
	}{
		"a long subject":          {record{sequence: h.First, subject: make([]byte, maxSubject+1)}, "a field has 60001 bytes"},
		"a long header":           {record{sequence: h.First, subject: subject, header: make([]byte, maxRecordPart+1)}, "a field has 33554433 bytes"},
		"a long message":          {record{sequence: h.First, subject: subject, message: make([]byte, maxRecordPart+1)}, "a field has 33554433 bytes"},
		"no subject":              {record{sequence: h.First}, "a record is impossible"},
		"a header without an end": {record{sequence: h.First, subject: subject, header: []byte("NATS/1.0\r\n")}, "a record is impossible"},
		"beyond the last":         {record{sequence: h.Last + 1, subject: subject}, "a record is impossible"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var file bytes.Buffer
			mustDo(t, encode(&file, contents{h, func(visit func(record) error) error { return visit(c.record) }}, noProgress))
			_, err := readAll(file.Bytes())
			mustFail(t, err, c.want)
		})
	}
}
