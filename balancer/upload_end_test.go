package balancer

import (
	"io"
	"net/http"
	"net/http/httputil"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// The trailers come only after the handler has returned, which closes the connection of any other request with trailers.
func TestTrailersOfAConfirmedUploadEndTheConnection(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startWithComets(t, quickConfig(), newFakeComet(t, "a", func(w http.ResponseWriter, _ *http.Request) {
			conn, rw := hijack(w)
			defer conn.Close()
			io.WriteString(conn, "HTTP/1.1 202 Accepted\r\nContent-Length: 2\r\n\r\nok")
			io.Copy(io.Discard, httputil.NewChunkedReader(rw))
		}))
		c := openDuplex(b, -1)
		io.WriteString(c.body, "first")
		if body, err := io.ReadAll(c.answer().Body); string(body) != "ok" {
			t.Fatalf("got %q, %v, want the confirmation", body, err)
		}
		io.WriteString(c, "0\r\nX-Sum: 1\r\n\r\nGET /page HTTP/1.1\r\nHost: h\r\n\r\n")
		isClosedByPeer(t, c)
	})
}
