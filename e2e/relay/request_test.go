//go:build e2e

package relay

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// An upload takes at least 2.5 s. The pauses imitate a slow line, and wait for nothing.
const (
	uploadPieces = 25
	uploadPause  = 100 * time.Millisecond
)

// request is written by hand, because net/http's client reads while it writes, retries, and cannot speak HTTP/1.0.
type request struct {
	target      string
	body        string
	isChunked   bool
	isHTTP10    bool
	acceptsGzip bool
}

func (r request) method() string {
	if r.body != "" {
		return http.MethodPost
	}
	return http.MethodGet
}

func (r request) head(id string) string {
	version := "HTTP/1.1"
	if r.isHTTP10 {
		version = "HTTP/1.0"
	}
	lines := []string{r.method() + " " + r.target + " " + version, "Host: localhost", "X-Exchange: " + id}
	if r.acceptsGzip {
		lines = append(lines, "Accept-Encoding: gzip")
	}
	if r.isChunked {
		lines = append(lines, "Transfer-Encoding: chunked")
	} else if r.body != "" {
		lines = append(lines, fmt.Sprint("Content-Length: ", len(r.body)))
	}
	return strings.Join(lines, "\r\n") + "\r\n\r\n"
}

// pieces returns the request's bytes, divided where the client pauses.
func (r request) pieces(id string) []string {
	pieces := []string{r.head(id)}
	if r.body == "" {
		return pieces
	}
	for piece := range slices.Chunk([]byte(r.body), len(r.body)/uploadPieces) {
		if r.isChunked {
			piece = fmt.Appendf(nil, "%x\r\n%s\r\n", len(piece), piece)
		}
		pieces = append(pieces, string(piece))
	}
	if r.isChunked {
		pieces = append(pieces, "0\r\n\r\n")
	}
	return pieces
}
