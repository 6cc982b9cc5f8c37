package upstream

import (
	"bufio"
	"bytes"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/balancer/internal/headers"
)

// dechunked is what a reader has made of a chunked body.
type dechunked struct {
	content  string
	isWhole  bool
	trailers string
	rest     string // This follows a whole body.
}

func dechunk(wire io.Reader, open func(*fasthttp.Response, *bufio.Reader) io.Reader) dechunked {
	var response fasthttp.Response
	src := bufio.NewReaderSize(wire, MaxHead)
	content, err := io.ReadAll(open(&response, src))
	if err != nil {
		return dechunked{content: string(content)}
	}
	rest, _ := io.ReadAll(src)
	return dechunked{content: string(content), isWhole: true, trailers: string(response.Header.TrailerHeader()), rest: string(rest)}
}

func withChunkReader(response *fasthttp.Response, src *bufio.Reader) io.Reader {
	return NewChunkReader(src, response.Header.ReadTrailer)
}

func withFasthttp(response *fasthttp.Response, src *bufio.Reader) io.Reader {
	response.StreamBody = true
	response.Header.SetContentLength(headers.Chunked)
	_ = response.ReadBody(src, 0) // It cannot fail, because a streamed body is read later.
	return response.BodyStream()
}

func FuzzChunkReaderAgreesWithFasthttp(f *testing.F) {
	const end = "0\r\n\r\nnext"
	extended := func(length int) string { return "1;" + strings.Repeat("x", length-1) + "\r\na\r\n" }
	for _, chunks := range []string{
		"", "A\r\n0123456789\r\nb\r\n0123456789a\r\n", "1 \t\r\na\r\n", "1 ;x\r\na\r\n", "1x\r\na\r\n", "1;x\ny\r\na\r\n",
		"1\na\r\n", "1\rxa\r\n", "1\r\na\n", "1\r\nab\n", "1\r\na\rx", "\r\n\r\n", "+1\r\na\r\n", "fffffffffffffff\r\n",
		"000000000000001\r\na\r\n", "0000000000000001\r\na\r\n", "0\r\nContent-Length: 1\r\n\r\n",
		extended(maxExtensions), extended(maxExtensions + 1),
		extended(maxExtensions) + extended(36), extended(maxExtensions) + extended(37),
		"1\r\na\r\n" + extended(maxExtensions) + extended(37),
	} {
		f.Add([]byte(chunks + end))
	}
	const whole = "2;x=y\r\nab\r\n0\r\nX-Sum: 1\r\n\r\n"
	for cut := range len(whole) + 1 {
		f.Add([]byte(whole[:cut]))
	}
	f.Fuzz(func(t *testing.T, wire []byte) {
		for name, deliver := range map[string]func(io.Reader) io.Reader{
			"byte by byte": iotest.OneByteReader, "together with its end": iotest.DataErrReader,
		} {
			got := dechunk(deliver(bytes.NewReader(wire)), withChunkReader)
			want := dechunk(deliver(bytes.NewReader(wire)), withFasthttp)
			if got != want {
				t.Errorf("if it arrives %s, got %#v, want %#v", name, got, want)
			}
		}
	})
}
