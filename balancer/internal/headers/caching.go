package headers

import (
	"bytes"
	"slices"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/web/cookies"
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

// Response is what an answer's head says about cookies and caches. It is valid as long as that head is unchanged.
type Response struct {
	Status  int
	Cookies [][]byte // the values of Set-Cookie

	control, expires            [][]byte
	hasCDNControl, hasValidator bool
}

// ResponseOf reads a parsed head.
func ResponseOf(h *fasthttp.ResponseHeader) *Response {
	r := &Response{Status: h.StatusCode()}
	for name, value := range h.All() {
		r.note(name, value)
	}
	return r
}

// Read replaces r with what the text of a well-formed head without folded lines says. It reuses the memory of r.
func (r *Response) Read(status int, head []byte) {
	*r = Response{Status: status, Cookies: r.Cookies[:0], control: r.control[:0], expires: r.expires[:0]}
	_, lines, _ := bytes.Cut(head, []byte{'\n'})
	for name, value, rest := Next(lines); len(name) > 0; name, value, rest = Next(rest) {
		r.note(name, value)
	}
}

// cdnControls are the headers that a CDN obeys in place of Cache-Control (RFC 9213).
var cdnControls = [...]string{"CDN-Cache-Control", "Surrogate-Control"}

func (r *Response) note(name, value []byte) {
	is := func(known string) bool { return len(name) == len(known) && bytes.EqualFold(name, []byte(known)) }
	switch {
	case is(fasthttp.HeaderSetCookie):
		r.Cookies = append(r.Cookies, value)
	case is(fasthttp.HeaderCacheControl):
		r.control = append(r.control, value)
	case is(fasthttp.HeaderExpires):
		r.expires = append(r.expires, value)
	case is(fasthttp.HeaderETag), is(fasthttp.HeaderLastModified):
		r.hasValidator = r.hasValidator || len(value) > 0
	case slices.ContainsFunc(cdnControls[:], is):
		r.hasCDNControl = r.hasCDNControl || len(value) > 0
	}
}

// SetsCookie reports whether an answer sets a cookie with another name than except.
func (r *Response) SetsCookie(except string) bool {
	for _, line := range r.Cookies {
		pair, _, _ := bytes.Cut(line, []byte{';'})
		if name, _ := cookies.Split(pair); string(name) != except {
			return true
		}
	}
	return false
}

// IsPrivate reports whether an answer forbids shared caches to keep it (RFC 9111, 3).
func (r *Response) IsPrivate() bool {
	return (containsToken(r.control, []byte("private")) || containsToken(r.control, []byte("no-store"))) && !r.hasCDNControl
}

// InvitesCaching reports whether an answer has a lifetime or a validator, as static files do. Expires does not count if
// it lies at the beginning of time, where servlet containers put it when they set a cookie.
func (r *Response) InvitesCaching() bool {
	if r.Status == fasthttp.StatusNotModified || r.hasCDNControl || r.hasValidator {
		return true
	}
	for _, list := range r.control {
		for d := range bytes.SplitSeq(bytes.ToLower(list), []byte{','}) {
			switch name, value, _ := bytes.Cut(bytes.TrimSpace(d), []byte{'='}); string(name) {
			case "public", "max-age", "s-maxage":
				if string(value) != "0" {
					return true
				}
			}
		}
	}
	if len(r.expires) == 0 {
		return false
	}
	expires, err := fasthttp.ParseHTTPDate(r.expires[0])
	return err == nil && expires.Year() > 1970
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
