package headers

import (
	"strings"
	"testing"

	"github.com/valyala/fasthttp"
)

func TestHeaderStaysInTheHeadIfItIsAlsoAnnouncedAsATrailer(t *testing.T) {
	t.Parallel()
	for lines, want := range map[string][]string{
		"Server-Timing: a\r\nTrailer: Server-Timing\r\n": {"Server-Timing: a", "Trailer: Server-Timing"},
		"server-timing: a\r\nTrailer: server-timing\r\n": {"Server-Timing: a", "Trailer: Server-Timing"},
		"server-timing: a\r\nTrailer: x-sum\r\n":         {"server-timing: a", "Trailer: x-sum"},
	} {
		var ctx fasthttp.RequestCtx
		if err := SetResponse(&ctx, []byte("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nETag: 1\r\n"+lines+"\r\n")); err != nil {
			t.Fatal(err)
		}
		RestoreNames(&ctx)
		for _, line := range append(want, "ETag: 1") {
			if got := ctx.Response.Header.String(); !strings.Contains(got, "\r\n"+line+"\r\n") {
				t.Errorf("%q: got %q, want the line %q", lines, got, line)
			}
		}
	}
}
