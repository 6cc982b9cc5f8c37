package upstream

import (
	"bufio"
	"bytes"
	"io"
	"net/http/httputil"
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

func dechunk(wire io.Reader) dechunked {
	src := bufio.NewReaderSize(wire, MaxHead)
	chunks := NewChunkReader(src)
	content, err := io.ReadAll(chunks)
	if err != nil {
		return dechunked{content: string(content)}
	}
	rest, _ := io.ReadAll(src)
	return dechunked{content: string(content), isWhole: true, trailers: string(chunks.Trailers()), rest: string(rest)}
}

func dechunkWithFasthttp(wire []byte) dechunked {
	src := bufio.NewReaderSize(bytes.NewReader(wire), MaxHead)
	response := fasthttp.Response{StreamBody: true}
	response.Header.SetContentLength(headers.Chunked)
	_ = response.ReadBody(src, 0) // It cannot fail, because a streamed body is read later.
	content, err := io.ReadAll(response.BodyStream())
	rest, _ := io.ReadAll(src)
	return dechunked{content: string(content), isWhole: err == nil, rest: string(rest)}
}

const lastChunk = "0\r\n\r\n"

// extended returns a chunk whose size line has that length.
func extended(length int) string { return "1;" + strings.Repeat("x", length-2) + "\r\na\r\n" }

var chunkedBodies = map[string]dechunked{
	lastChunk + "next": {isWhole: true, rest: "next"},
	"A\r\n0123456789\r\nb\r\n0123456789a\r\n" + lastChunk:                     {content: "01234567890123456789a", isWhole: true},
	"1 \t\r\na\r\n1 ; x=\"y\"\r\nb\r\n" + lastChunk:                           {content: "ab", isWhole: true},
	strings.Repeat("0", 100) + "1\r\na\r\n000;x\r\n\r\n":                      {content: "a", isWhole: true},
	"0\r\nx-sum:  1 \r\nX-Long: a\r\n b\n\n":                                  {isWhole: true, trailers: "x-sum: 1\r\nX-Long: a b\r\n"},
	"0\r\nContent-Length: 1\r\nSet-Cookie: a=b\r\nUpgrade: x\r\nA: b\r\n\r\n": {isWhole: true, trailers: "A: b\r\n"},
	extended(maxSizeLine) + extended(68) + lastChunk:                          {content: "aa", isWhole: true},

	extended(maxSizeLine) + extended(69) + lastChunk:       {content: "a"},
	extended(maxSizeLine+1) + lastChunk:                    {},
	"0\r\nA: " + strings.Repeat("x", MaxHead) + "\r\n\r\n": {},
	"0\r\nHTTP/1.1 200 OK\r\n\r\n":                         {},
	"0\r\nA: b\rc\r\n\r\n":                                 {},
	"1x\r\na\r\n" + lastChunk:                              {},
	"1 1\r\na\r\n" + lastChunk:                             {},
	"1;x\ny\r\na\r\n" + lastChunk:                          {},
	"1\na\r\n" + lastChunk:                                 {},
	"1\rxa\r\n" + lastChunk:                                {},
	"1\r\na\n" + lastChunk:                                 {content: "a"},
	"1\r\na\rx" + lastChunk:                                {content: "a"},
	"\r\n\r\n":                                             {},
	"+1\r\na\r\n" + lastChunk:                              {},
	"10000000000000001\r\na\r\n" + lastChunk:               {},
	"2\r\na":                                               {content: "a"},
	"1\r\na\r\n0\r\n":                                      {content: "a"},
}

func TestChunkReaderTakesEveryValidFormAndNoOther(t *testing.T) {
	t.Parallel()
	for wire, want := range chunkedBodies {
		if got := dechunk(strings.NewReader(wire)); got != want {
			t.Errorf("%.60q: got %#v, want %#v", wire, got, want)
		}
	}
}

// The reader takes more forms than fasthttp. Where both take a body, they must agree on its content and its end.
func FuzzChunkReaderAgreesWithFasthttp(f *testing.F) {
	for wire := range chunkedBodies {
		f.Add([]byte(wire))
	}
	f.Fuzz(func(t *testing.T, wire []byte) {
		got := dechunk(bytes.NewReader(wire))
		for name, deliver := range map[string]func(io.Reader) io.Reader{
			"byte by byte": iotest.OneByteReader, "together with its end": iotest.DataErrReader,
		} {
			if other := dechunk(deliver(bytes.NewReader(wire))); other != got {
				t.Errorf("if it arrives %s, got %#v, want %#v", name, other, got)
			}
		}
		if want := dechunkWithFasthttp(wire); got.isWhole && want.isWhole && (got.content != want.content || got.rest != want.rest) {
			t.Errorf("got %#v, want %#v", got, want)
		}
		if !got.isWhole {
			return
		}
		passedOn := AppendLastChunk(FrameChunk(append(make([]byte, ChunkHead), got.content...)), []byte(got.trailers))
		content, err := io.ReadAll(httputil.NewChunkedReader(bytes.NewReader(passedOn)))
		if again := dechunk(bytes.NewReader(passedOn)); !again.isWhole || again.rest != "" || string(content) != got.content || err != nil {
			t.Errorf("%q is passed on as %q: %v", wire, passedOn, err)
		}
	})
}
