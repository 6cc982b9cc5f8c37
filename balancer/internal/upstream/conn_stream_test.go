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

func TestReadsShrinkWhileClientsAreBehind(t *testing.T) {
	t.Parallel()
	for slow, want := range map[int]int{0: largeRead, maxSlowClients: largeRead, maxSlowClients + 1: smallFirstRead} {
		if got := len((&Scratch{SlowClients: slow}).readSpace(smallFirstRead)); got != want || got <= MaxLoopAnswer {
			t.Errorf("with %d slow clients, a read takes %d bytes, want %d", slow, got, want)
		}
	}
}

func TestFirstPartFollowsItsEditedHead(t *testing.T) {
	t.Parallel()
	for _, head := range []string{"h", "head", "a longer head"} {
		data := []byte("HEADbody and stray bytes")
		if got := (Part{before: data[:4], Bytes: data[4:8]}).WithHead([]byte(head), new([]byte)); string(got.Bytes) != head+"body" {
			t.Errorf("got %q, want %q", got.Bytes, head+"body")
		}
	}
}
