package limit

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"testing/iotest"
)

// stepReader returns at most step bytes at a time.
type stepReader struct {
	io.Reader
	step int
}

func (r stepReader) Read(p []byte) (int, error) { return r.Reader.Read(p[:min(len(p), r.step)]) }

// FuzzFill checks that a buffer keeps all that it reads, and holds no more memory than it was granted, whatever length was announced.
func FuzzFill(f *testing.F) {
	for _, size := range []uint32{0, 512, SmallBody, SmallBody + 1, largeBodyHead + PieceSize, 300_000} {
		for _, length := range []int32{-1, 5, int32(size)} {
			f.Add(size, length, uint32(300_000), uint16(999), uint8(0), false)
			f.Add(size, length, size, uint16(65535), uint8(9), true)
			f.Add(size, length, size/2, uint16(7), uint8(2), false)
		}
	}
	const most = 1 << 19
	text := make([]byte, most)
	for i := range text {
		text[i] = byte(i % 251)
	}
	f.Fuzz(func(t *testing.T, size uint32, length int32, limit uint32, step uint16, grants uint8, endsWithData bool) {
		sent, limit := text[:size%most], limit%most
		var src io.Reader = stepReader{bytes.NewReader(sent), int(step) + 1}
		if endsWithData {
			src = iotest.DataErrReader(src)
		}
		var buf BodyBuffer
		asked := 0
		err := buf.Fill(src, int64(length), int(limit), func() bool { asked++; return asked <= int(grants) })
		if cap(buf.head) > SmallBody+1 || len(buf.pieces) > int(grants) || len(buf.pieces)*PieceSize > buf.Len()+PieceSize {
			t.Errorf("%d bytes take a head of %d and %d pieces, of which %d were granted", buf.Len(), cap(buf.head), len(buf.pieces), grants)
		}
		if isSmall := len(sent) <= SmallBody && length <= SmallBody; isSmall && asked > 0 {
			t.Errorf("a body of %d bytes asked for room", len(sent))
		}
		got := buf.Bytes()
		buf.Free()
		var isRight bool
		switch {
		case err == nil:
			isRight = len(got) == len(sent) && len(got) <= int(limit)
		case errors.Is(err, ErrBodyTooLarge):
			isRight = len(got) == int(limit)+1
		case errors.Is(err, ErrNoRoom):
			isRight = asked == int(grants)+1
		}
		if !isRight {
			t.Errorf("got %d of %d bytes and %v, with the limit %d", len(got), len(sent), err, limit)
		}
		if rest, _ := io.ReadAll(src); !bytes.Equal(append(got, rest...), sent) {
			t.Errorf("the %d bytes that were read and the %d that are left differ from the %d that were sent", len(got), len(rest), len(sent))
		}
	})
}
