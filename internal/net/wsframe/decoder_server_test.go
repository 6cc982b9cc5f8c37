package wsframe

import (
	"bytes"
	"strings"
	"testing"
)

// A server's frames are decoded however they are split. An oversized message is skipped unbuffered, and the next is read.
func TestDecoderOfAServer(t *testing.T) {
	var stream []byte
	for _, text := range []string{"one", strings.Repeat("x", 200), "two"} {
		stream = append(stream, TextFrame(false, []byte(text))...)
	}
	stream = AppendFrame(stream, OpText, bytes.Repeat([]byte{'y'}, 99)) // a message in two frames
	stream = AppendFrame(stream, Fin|OpPing, nil)
	stream = AppendFrame(stream, Fin|OpContinuation, []byte("yy"))
	stream = append(stream, TextFrame(false, []byte("three"))...)
	for step := 1; step <= len(stream); step++ {
		d := Decoder{Limit: 100, Server: true, Skip: true}
		var got []string
		for rest := bytes.Clone(stream); len(rest) > 0; {
			part := rest[:min(step, len(rest))]
			rest = rest[len(part):]
			for len(part) > 0 {
				m, left, err := d.Next(part)
				if err != nil {
					t.Fatalf("in steps of %d: %v", step, err)
				}
				if part = left; m.Op == OpText {
					text := string(m.Payload)
					if m.Skipped {
						text += "skipped"
					}
					got = append(got, text)
				}
			}
		}
		if all := strings.Join(got, " "); all != "one skipped two skipped three" || !d.Between() {
			t.Fatalf("in steps of %d: %q, between frames: %v", step, all, d.Between())
		}
	}
	d := Decoder{Limit: 100, Server: true}
	if _, _, err := d.Next(AppendMasked(nil, Fin|OpText, 1, []byte("x"))); err == nil {
		t.Error("a masked frame was taken for a server's")
	}
}
