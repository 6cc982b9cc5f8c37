// Package asset serves a file that is embedded in the program: compressed with gzip if the client accepts that, and with
// an ETag, so that a browser can revalidate its copy. It has no goroutines or locks of its own.
package asset

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/valyala/fasthttp"
)

// File is a body that never changes. It is safe for concurrent use.
type File struct {
	plain, gzipped func() representation
}

// representation is a body in one content encoding. Each has an ETag of its own (RFC 9110, 8.8.3.3).
type representation struct {
	body []byte
	etag string
}

// New returns a File. It is compressed when it is first asked for.
func New(content string) *File {
	hash := sync.OnceValue(func() string { return fmt.Sprintf("%.12x", sha256.Sum256([]byte(content))) })
	return &File{
		plain: sync.OnceValue(func() representation {
			return representation{[]byte(content), `"` + hash() + `"`}
		}),
		gzipped: sync.OnceValue(func() representation {
			body := fasthttp.AppendGzipBytesLevel(nil, []byte(content), fasthttp.CompressBestCompression)
			return representation{body, `"` + hash() + `-gzip"`}
		}),
	}
}

// Serve responds with the file, or with 304 if the client has it. The caller sets the content type and how long to cache.
func (f *File) Serve(ctx *fasthttp.RequestCtx) {
	request, response := &ctx.Request.Header, &ctx.Response.Header
	compress := acceptsGzip(string(bytes.Join(request.PeekAll(fasthttp.HeaderAcceptEncoding), []byte(","))))
	choose := f.plain
	if compress {
		choose = f.gzipped
	}
	chosen := choose()
	response.Set(fasthttp.HeaderETag, chosen.etag)
	response.Add(fasthttp.HeaderVary, fasthttp.HeaderAcceptEncoding)
	if cached := string(request.Peek(fasthttp.HeaderIfNoneMatch)); cached == "*" || strings.Contains(cached, chosen.etag) {
		ctx.SetStatusCode(fasthttp.StatusNotModified)
		return
	}
	if compress {
		response.SetContentEncoding("gzip")
	}
	ctx.Response.SetBodyRaw(chosen.body)
}

// acceptsGzip reports whether an Accept-Encoding header names gzip with a weight above zero.
func acceptsGzip(header string) bool {
	for item := range strings.SplitSeq(strings.ToLower(header), ",") {
		coding, parameter, hasWeight := strings.Cut(item, ";")
		if strings.TrimSpace(coding) != "gzip" {
			continue
		}
		if !hasWeight {
			return true
		}
		weight, err := strconv.ParseFloat(strings.TrimPrefix(strings.TrimSpace(parameter), "q="), 64)
		return err == nil && weight > 0
	}
	return false
}
