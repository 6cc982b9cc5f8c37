package engine

import (
	"bytes"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/store/pack"
)

// A request is stored whole, or refused.
func FuzzParseAppend(f *testing.F) {
	entry := pack.Append(nil, pack.KeyOf("k"), "a.b", "origin", "user", []byte("{}"))
	for _, entries := range [][]byte{entry, entry[1:], append([]byte{0}, entry...), bytes.Repeat(entry, natslog.MaxBatchRecords+1)} {
		f.Add(append([]byte("halley-default LOG "), entries...))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := parseAppend(&nats.Msg{Data: data})
		if err != nil || len(r.entries) == 0 {
			return
		}
		again := []byte(r.stream + " " + r.log + " ")
		for _, e := range r.entries {
			again = append(again, e.Raw...)
		}
		if !bytes.Equal(again, data) || len(r.entries) > natslog.MaxBatchRecords {
			t.Fatalf("%q is read as %d entries: %q", data, len(r.entries), again)
		}
	})
}
