package framing

import (
	"bytes"
	"slices"
	"testing"
)

func mayLeaveBytes(boundary string, body []byte, partSize int) bool {
	f := NewFormEnd([]byte(boundary))
	for part := range slices.Chunk(body, partSize) {
		f.Scan(part)
	}
	return f.MayLeaveBytes()
}

const field = "--b\r\nContent-Disposition: form-data; name=a\r\n\r\nvalue\r\n"

var forms = map[string]bool{
	field + "--b--":                           false,
	field + "--b--\r\n":                       false,
	field + "--b--\r":                         true,
	field + "--b--\r\nG":                      true,
	field + "--b--\r\nGET / HTTP/1.1\r\n\r\n": true,
	field + "--b--\r\n" + field + "--b--\r\n": true,
	field: true,
	"":    true,
}

func TestFormMustEndWithItsFirstClosingBoundary(t *testing.T) {
	t.Parallel()
	for body, want := range forms {
		for partSize := 1; partSize <= len(body)+1; partSize++ {
			if got := mayLeaveBytes("b", []byte(body), partSize); got != want {
				t.Errorf("%q in parts of %d: got %v, want %v", body, partSize, got, want)
			}
		}
	}
	if mayLeaveBytes("", []byte(field), 1) {
		t.Error("a body without a boundary counts as a form")
	}
}

func FuzzFormEndInParts(f *testing.F) {
	for body := range forms {
		f.Add("b", []byte(body), uint8(3))
	}
	f.Add("-", []byte("-------"), uint8(1))
	f.Fuzz(func(t *testing.T, boundary string, body []byte, partSize uint8) {
		_, rest, isFound := bytes.Cut(body, []byte("--"+boundary+"--"))
		endsThere := isFound && (len(rest) == 0 || string(rest) == "\r\n")
		if got, want := mayLeaveBytes(boundary, body, int(partSize)+1), boundary != "" && !endsThere; got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
