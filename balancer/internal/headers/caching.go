package headers

import (
	"bytes"
	"slices"

	"github.com/valyala/fasthttp"
)

// This file reads what decides whether an answer may tie its browser to a server.

// AcceptsHTML reports whether a request asks for a document. Java's HttpURLConnection says so by default, and is left out.
func AcceptsHTML(h *fasthttp.RequestHeader) bool {
	return bytes.Contains(h.Peek(fasthttp.HeaderAccept), []byte("text/html")) && !bytes.HasPrefix(h.UserAgent(), []byte("Java/"))
}

// Navigates reports whether a request is a GET of a top-level HTML page. In a frame, the browser may refuse the affinity cookie.
func Navigates(h *fasthttp.RequestHeader) bool {
	destination := h.Peek("Sec-Fetch-Dest") // browsers send it only over HTTPS
	return h.IsGet() && AcceptsHTML(h) && (len(destination) == 0 || string(destination) == "document")
}

// PostsFromOwnPage reports whether a request is a POST by a page of the same host, such as a script's login.
func PostsFromOwnPage(h *fasthttp.RequestHeader) bool {
	_, host, found := bytes.Cut(h.Peek(fasthttp.HeaderOrigin), []byte("://"))
	return found && h.IsPost() && bytes.EqualFold(host, h.Host())
}

// SetsCookie reports whether an answer sets a cookie with another name than except.
func SetsCookie(h *fasthttp.ResponseHeader, except string) bool {
	for name := range h.Cookies() {
		if string(name) != except {
			return true
		}
	}
	return false
}

// IsPrivate reports whether an answer forbids shared caches to keep it (RFC 9111, 3).
func IsPrivate(h *fasthttp.ResponseHeader) bool {
	control := h.PeekAll(fasthttp.HeaderCacheControl)
	return (containsToken(control, []byte("private")) || containsToken(control, []byte("no-store"))) && !hasCDNCacheControl(h)
}

// cdnControls are the headers that a CDN obeys in place of Cache-Control (RFC 9213).
var cdnControls = [...]string{"CDN-Cache-Control", "Surrogate-Control"}

func hasCDNCacheControl(h *fasthttp.ResponseHeader) bool {
	return slices.ContainsFunc(cdnControls[:], func(name string) bool { return len(h.Peek(name)) > 0 })
}

// InvitesCaching reports whether an answer has a lifetime or a validator, as static files do. Expires does not count if
// it lies at the beginning of time, where servlet containers put it when they set a cookie.
func InvitesCaching(h *fasthttp.ResponseHeader) bool {
	if h.StatusCode() == fasthttp.StatusNotModified || hasCDNCacheControl(h) {
		return true
	}
	for _, list := range h.PeekAll(fasthttp.HeaderCacheControl) {
		for d := range bytes.SplitSeq(bytes.ToLower(list), []byte{','}) {
			switch name, value, _ := bytes.Cut(bytes.TrimSpace(d), []byte{'='}); string(name) {
			case "public", "max-age", "s-maxage":
				if string(value) != "0" {
					return true
				}
			}
		}
	}
	expires, err := fasthttp.ParseHTTPDate(h.Peek(fasthttp.HeaderExpires))
	hasExpiry := err == nil && expires.Year() > 1970
	hasValidator := len(h.Peek(fasthttp.HeaderETag)) > 0 || len(h.Peek(fasthttp.HeaderLastModified)) > 0
	return hasExpiry || hasValidator
}

// MakePrivate keeps shared caches from storing an answer. What it says to the browser's own cache stays.
func MakePrivate(h *fasthttp.ResponseHeader) {
	control := []byte("private")
	for _, list := range h.PeekAll(fasthttp.HeaderCacheControl) {
		for d := range bytes.SplitSeq(list, []byte{','}) {
			d = bytes.TrimSpace(d)
			if name, _, _ := bytes.Cut(d, []byte{'='}); !bytes.EqualFold(name, []byte("public")) && !bytes.EqualFold(name, []byte("s-maxage")) {
				control = append(append(control, ", "...), d...)
			}
		}
	}
	for _, name := range cdnControls {
		h.Del(name)
	}
	h.Del(fasthttp.HeaderCacheControl)
	h.SetBytesV(fasthttp.HeaderCacheControl, control)
}
