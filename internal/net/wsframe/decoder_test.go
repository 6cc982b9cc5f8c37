package wsframe

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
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
				part = left
				if m.Op == OpText {
					text := string(m.Payload)
					if m.Skipped {
						text += "skipped"
					}
					got = append(got, text)
				}
			}
		}
		if all := strings.Join(got, " "); all != "one skipped two skipped three" || !d.AtMessageBoundary() {
			t.Fatalf("in steps of %d: %q, between frames: %v", step, all, d.AtMessageBoundary())
		}
	}
	d := Decoder{Limit: 100, Server: true}
	if _, _, err := d.Next(AppendMasked(nil, Fin|OpText, 1, []byte("x"))); err == nil {
		t.Error("a masked frame was taken for a server's")
	}
}

// announce is the header of a client's text frame with a payload of this size.
func announce(size uint64) []byte {
	return append(binary.BigEndian.AppendUint64([]byte{Fin | OpText, maskBit | 127}, size), "mask"...)
}

// Sizes at the limits of 32 and 64 bits are refused or skipped, and never wrap around.
func TestGreatestFrameSizes(t *testing.T) {
	for _, size := range []uint64{
		math.MaxInt32 - 14, math.MaxInt32, math.MaxInt32 + 1, math.MaxUint32, math.MaxUint32 + 1, math.MaxUint32 + 4,
		math.MaxInt64 - 14, math.MaxInt64, math.MaxInt64 + 1, math.MaxUint64,
	} {
		for _, skip := range []bool{false, true} {
			d := Decoder{Limit: 1 << 10, Skip: skip}
			m, rest, err := d.Next(append(announce(size), "some"...))
			if skip && size <= math.MaxInt64 {
				if err != nil || m.Op != 0 || len(rest) > 0 || uint64(d.Missing()) != min(size-4, math.MaxInt) {
					t.Errorf("skipping %d: %+v, %v, %d bytes are missing", size, m, err, d.Missing())
				}
			} else if !errors.Is(err, ErrTooLarge) {
				t.Errorf("%d, skip %v: %v, want ErrTooLarge", size, skip, err)
			}
		}
		var f Follower
		f.Feed(append(announce(size), "some"...))
		if f.AtFrameBoundary() {
			t.Errorf("%d: the follower is at the end of the frame", size)
		}
	}
}

func TestInflateWithTheGreatestLimit(t *testing.T) {
	frame := TextFrame(true, []byte("hello"))
	got := ""
	if err := Inflate(frame[2:], math.MaxInt, func(p []byte) { got = string(p) }); err != nil || got != "hello" {
		t.Errorf("%q, %v", got, err)
	}
}

func TestCloseCodesOfIANA(t *testing.T) {
	for code, want := range map[Code]bool{
		999: false, 1000: true, 1003: true, 1004: false, 1006: false, 1007: true, 1012: true, 1013: true, 1014: true, 1015: false,
		2999: false, 3000: true, 3003: true, 3008: true, 4999: true, 5000: false,
	} {
		d := Decoder{Limit: 1 << 10}
		if _, _, err := d.Next(MaskedClose(code)); (err == nil) != want {
			t.Errorf("%d: %v", code, err)
		}
	}
}
