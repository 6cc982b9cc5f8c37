package upstream

import (
	"bytes"
	"slices"
	"testing"

	"github.com/halleycomet/halley/balancer/internal/headers"
)

// However a body is split into reads, a loop's client gets what the handler's would.
func FuzzStreamOfChunks(f *testing.F) {
	for wire := range chunkedBodies {
		f.Add([]byte(wire), uint16(2))
	}
	f.Fuzz(func(t *testing.T, wire []byte, readSize uint16) {
		s := stream{left: headers.Chunked}
		var room, relayed []byte
		var part Part
		used, content := 0, 0
		for data := range slices.Chunk(wire, int(readSize)+1) {
			var n int
			part, n = s.next(data, &room)
			relayed, used, content = append(relayed, part.Bytes...), used+n, content+part.Content
			if part.IsLast || part.IsCut {
				break
			}
		}
		got, want := dechunk(bytes.NewReader(relayed)), dechunk(bytes.NewReader(wire))
		if part.IsLast {
			got.rest += string(wire[used:])
		}
		if got != want || part.IsLast != want.isWhole || content != len(want.content) {
			t.Errorf("got %#v with %d bytes counted, want %#v", got, content, want)
		}
	})
}
