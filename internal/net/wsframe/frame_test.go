package wsframe_test

import (
	"bytes"
	"testing"

	"github.com/halleycomet/halley/internal/net/wsframe"
)

// Each length has the shortest header that holds it, and what a client sends is read as it was before the mask.
func TestFramesAreReadAsWritten(t *testing.T) {
	const first, mask = wsframe.Fin | wsframe.OpText, 0x04030201
	for n, header := range map[int]int{0: 2, 1: 2, 125: 2, 126: 4, 65_535: 4, 65_536: 10} {
		payload := bytes.Repeat([]byte("abc"), n)[:n]
		frame := wsframe.AppendFrame(nil, first, payload)
		want := wsframe.Header{First: first, Size: uint64(n)}
		if h, size := wsframe.ParseHeader(frame); h != want || size != header || !bytes.Equal(frame[size:], payload) {
			t.Errorf("%d bytes of a server: %+v in %d", n, h, size)
		}
		frame = wsframe.AppendMasked([]byte("before"), first, mask, payload)[len("before"):]
		want.Mask = mask
		if h, size := wsframe.ParseHeader(frame); h != want || size != header+4 {
			t.Errorf("%d bytes of a client: %+v in %d", n, h, size)
		}
		d := wsframe.Decoder{Limit: n}
		if got, rest, err := d.Next(frame); err != nil || len(rest) > 0 || got.Op != wsframe.OpText || !bytes.Equal(got.Payload, payload) {
			t.Errorf("%d bytes of a client: %d are read, %v", n, len(got.Payload), err)
		}
	}
}

func TestCloseFrames(t *testing.T) {
	for name, c := range map[string]struct {
		frame []byte // of a client
		code  wsframe.Code
		text  string
	}{
		"a code":          {wsframe.MaskedClose(wsframe.GoingAway), 1001, ""},
		"no code":         {wsframe.MaskedClose(wsframe.NoStatus), wsframe.NoStatus, ""},
		"a code and text": {wsframe.AppendMasked(nil, wsframe.Fin|wsframe.OpClose, 7, wsframe.CloseFrameWithReason(wsframe.Restart, "bye")[2:]), 1012, "bye"},
	} {
		var d wsframe.Decoder
		got, _, err := d.Next(c.frame)
		if code := wsframe.CodeOf(got.Payload); err != nil || got.Op != wsframe.OpClose || code != c.code || string(got.Payload[min(2, len(got.Payload)):]) != c.text {
			t.Errorf("%s: %d %q %v", name, code, got.Payload, err)
		}
	}
}
