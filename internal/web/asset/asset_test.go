package asset

import (
	"strings"
	"testing"

	"github.com/valyala/fasthttp"
)

var content = strings.Repeat("const answer = 42;\n", 100)

func get(f *File, acceptEncoding, ifNoneMatch string) *fasthttp.Response {
	ctx := new(fasthttp.RequestCtx)
	ctx.Request.Header.Set(fasthttp.HeaderAcceptEncoding, acceptEncoding)
	ctx.Request.Header.Set(fasthttp.HeaderIfNoneMatch, ifNoneMatch)
	f.Serve(ctx)
	return &ctx.Response
}

func TestCompressesOnlyIfAccepted(t *testing.T) {
	t.Parallel()
	f := New(content)
	for header, wantsGzip := range map[string]bool{
		"gzip, deflate, br, zstd": true, "br;q=1.0, GZIP ; q=0.5": true,
		"": false, "identity": false, "br": false, "gzip;q=0": false, "gzip;q=0.000, br": false, "notgzip": false,
	} {
		r := get(f, header, "")
		body, err := r.BodyUncompressed()
		if isSmaller := len(r.Body()) < len(content); err != nil || string(body) != content || isSmaller != wantsGzip {
			t.Errorf("%q: %d bytes in the encoding %q, %v", header, len(r.Body()), r.Header.ContentEncoding(), err)
		}
		if vary := string(r.Header.Peek(fasthttp.HeaderVary)); vary != "Accept-Encoding" {
			t.Errorf("%q: Vary is %q", header, vary)
		}
	}
}

func TestRevalidatesEachEncodingByItself(t *testing.T) {
	t.Parallel()
	f := New(content)
	etag := func(f *File, encoding string) string {
		return string(get(f, encoding, "").Header.Peek(fasthttp.HeaderETag))
	}
	for _, c := range []struct {
		encoding, cached string
		status           int
	}{
		{"gzip", etag(f, "gzip"), 304}, {"gzip", `"other", W/` + etag(f, "gzip"), 304}, {"", etag(f, ""), 304}, {"", "*", 304},
		{"", etag(f, "gzip"), 200}, {"gzip", etag(f, ""), 200}, {"gzip", etag(New("another version"), "gzip"), 200},
	} {
		if r := get(f, c.encoding, c.cached); r.StatusCode() != c.status || (len(r.Body()) == 0) != (c.status == 304) {
			t.Errorf("%+v: status %d with %d bytes", c, r.StatusCode(), len(r.Body()))
		}
	}
}

func FuzzServe(f *testing.F) {
	f.Add("gzip;q=0.5, br", `W/"abc"`)
	file := New(content)
	f.Fuzz(func(t *testing.T, acceptEncoding, ifNoneMatch string) {
		r := get(file, acceptEncoding, ifNoneMatch)
		if body, err := r.BodyUncompressed(); r.StatusCode() != fasthttp.StatusNotModified && (err != nil || string(body) != content) {
			t.Fatalf("status %d with %d bytes, %v", r.StatusCode(), len(body), err)
		}
	})
}
