package wsframe_test

import (
	"bytes"
	"testing"

	"github.com/halleycomet/halley/internal/net/wsframe"
)

// A control frame is whole only with its last byte, is never awaited beyond its largest size, and reads as in the decoder.
func FuzzParseControl(f *testing.F) {
	f.Add(wsframe.CloseFrameWithReason(wsframe.Restart, "departed"))
	f.Add(wsframe.AppendFrame(wsframe.TextFrame(false, []byte{0x89}), wsframe.Fin|wsframe.OpPing, []byte("ping")))
	f.Add(wsframe.AppendFrame(nil, wsframe.Fin|wsframe.OpPing, make([]byte, 300)))
	f.Add([]byte{0x88})
	f.Fuzz(func(t *testing.T, stream []byte) {
		var frames wsframe.Follower
		n, _, found := frames.FeedUntilControl(stream, true)
		if !found {
			return
		}
		p := stream[n:]
		got, size := wsframe.ParseControl(p)
		if size == 0 && len(p) >= 2+wsframe.MaxControl {
			t.Fatalf("% x is not whole yet", p)
		}
		for cut := range size {
			if _, early := wsframe.ParseControl(p[:cut]); early != 0 {
				t.Fatalf("% x is whole after %d of %d bytes", p, cut, size)
			}
		}
		decoder := wsframe.Decoder{Limit: wsframe.MaxControl, Server: true}
		want, _, err := decoder.Next(bytes.Clone(p[:size]))
		if err == nil && want.Op != 0 && (got.Op != want.Op || !bytes.Equal(got.Payload, want.Payload)) {
			t.Fatalf("% x gives %+v, want %+v", p, got, want)
		}
	})
}
