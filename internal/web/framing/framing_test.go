package framing

import (
	"bufio"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"
)

func TestInspect(t *testing.T) {
	for _, tc := range []struct {
		raw     string
		chunked bool
		odd     string // the beginning
	}{
		{"", false, ""},
		{"Host: a\r\nContent-Length: 4\r\n\r\n", false, ""},
		{"Host: a\r\ntransfer-encoding:\t CHUNKED \r\n\r\n", true, ""},
		{"Content-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n", false, "the request must have only one"},
		{"Content-Length: 4\r\ncontent-length: 4\r\n\r\n", false, "the request must have only one"},
		{"Transfer-Encoding: gzip, chunked\r\n\r\n", false, "the only supported Transfer-Encoding"},
		{"Transfer-Encoding: identity\r\n\r\n", false, "the only supported Transfer-Encoding"},
		{"A: 1\nB: 2\r\n\r\n", false, "header lines must end in"},
		{"A: 1\r\n\n", false, "header lines must end in"},
		{"A: 1\r\n B: 2\r\n\r\n", false, "folded"},
		{"Content-Length : 4\r\n\r\n", false, "invalid header name"},
		{"A\r\n\r\n", false, "invalid header name"},
	} {
		head := Inspect([]byte(tc.raw))
		if head.Chunked != tc.chunked || (head.Ambiguity == "") != (tc.odd == "") || !strings.HasPrefix(head.Ambiguity, tc.odd) {
			t.Errorf("%q: %+v", tc.raw, head)
		}
	}
}

func TestHasTrailers(t *testing.T) {
	const head = "POST / HTTP/1.1\r\nHost: a\r\nCookie: a=b\r\nCookie: c=d\r\nContent-Type: x\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n"
	for body, want := range map[string]bool{
		"1\r\nx\r\n0\r\n\r\n":                 false,
		"0\r\n\r\n":                           false,
		"1\r\nx\r\n0\r\nX: 1\r\n\r\n":         true,
		"0\r\nX: 1\r\n\r\n":                   true,
		"0\r\nUser-Agent: me\r\n\r\n":         true,
		"1\r\nx\r\n0\r\nX: 1\n\nY: 2\r\n\r\n": true,
	} {
		var r fasthttp.Request
		if err := r.Read(bufio.NewReader(strings.NewReader(head + body))); err != nil {
			t.Fatalf("%q: %v", body, err)
		}
		if got := HasTrailers(&r.Header); got != want {
			t.Errorf("%q: %v", body, got)
		}
	}
}

// Both programs rely on fasthttp to find the option in any spelling, and in a list (RFC 9110, 7.6.1).
func TestCloseOption(t *testing.T) {
	for options, want := range map[string]bool{
		"close": true, "Close": true, "CLOSE": true, "keep-alive, close": true, "foo,\tClose ": true,
		"keep-alive": false, "closed": false, "Upgrade": false, "": false,
	} {
		var h fasthttp.RequestHeader
		if err := h.Read(bufio.NewReader(strings.NewReader("GET / HTTP/1.1\r\nHost: a\r\nConnection: " + options + "\r\n\r\n"))); err != nil {
			t.Fatal(err)
		}
		if h.ConnectionClose() != want {
			t.Errorf("%q ends the connection: %v", options, !want)
		}
	}
}
