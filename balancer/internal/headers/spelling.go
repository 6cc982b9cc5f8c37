package headers

import (
	"bytes"
	"slices"

	"github.com/valyala/fasthttp"
)

// Header names are case-insensitive (RFC 9110, 5.1), but some programs accept only one spelling, so the
// original is preserved. fasthttp's parser must normalize names for lookups to work. A request's names
// are therefore taken from its raw lines (Next), and an answer's are saved before parsing and restored at
// the very end.

// appendCanonical appends the name of a header as fasthttp's parser spells it.
func appendCanonical(dst, name []byte) []byte {
	start := len(dst)
	dst = append(dst, name...)
	first := true
	for i, c := range dst[start:] {
		isLower := c >= 'a' && c <= 'z'
		isUpper := c >= 'A' && c <= 'Z'
		if (first && isLower) || (!first && isUpper) {
			dst[start+i] = c ^ ('a' - 'A')
		}
		first = c == '-'
	}
	return dst
}

// spelling has the names of an answer's headers that fasthttp would change.
type spelling struct {
	names   map[string]string // by their canonical form
	trailer string            // the value of the header Trailer
}

// spellingKey is the key of the user value that has the spelling of an answer.
type spellingKey struct{}

func spellingOf(ctx *fasthttp.RequestCtx) *spelling {
	s, _ := ctx.UserValue(spellingKey{}).(*spelling)
	return s
}

// KeepNames makes the answer use exactly these spellings for the named headers.
func KeepNames(ctx *fasthttp.RequestCtx, names ...string) {
	for _, name := range names {
		saveHeaderSpelling(ctx, []byte(name))
	}
}

func saveHeaderSpelling(ctx *fasthttp.RequestCtx, name []byte) {
	var room [64]byte
	canonical := appendCanonical(room[:0], name)
	if bytes.Equal(canonical, name) || isWrittenByFasthttp(canonical) {
		return
	}
	s := spellingOf(ctx)
	if s == nil {
		s = &spelling{names: make(map[string]string)}
		ctx.SetUserValue(spellingKey{}, s)
	}
	s.names[string(canonical)] = string(name)
}

// isWrittenByFasthttp reports whether fasthttp writes a header of an answer by itself, always as the RFCs spell it.
func isWrittenByFasthttp(canonical []byte) bool {
	switch string(canonical) {
	case "Connection", "Content-Encoding", "Content-Length", "Content-Type", "Date", "Server", "Set-Cookie", "Trailer", "Transfer-Encoding":
		return true
	}
	return false
}

// KeepNamesOf is like KeepNames for all headers in the head of a comet's answer.
func KeepNamesOf(ctx *fasthttp.RequestCtx, head []byte) {
	ctx.RemoveUserValue(spellingKey{}) // of an answer that broke off
	_, lines, _ := bytes.Cut(head, []byte{'\n'})
	for name, value, rest := Next(lines); len(name) > 0; name, value, rest = Next(rest) {
		saveHeaderSpelling(ctx, name)
		if !bytes.EqualFold(name, []byte(fasthttp.HeaderTrailer)) {
			continue
		}
		for trailer := range bytes.SplitSeq(value, []byte{','}) {
			saveHeaderSpelling(ctx, bytes.TrimSpace(trailer))
		}
		if s := spellingOf(ctx); s != nil {
			s.trailer = string(value)
		}
	}
}

// RestoreNames applies the saved spellings to the answer's headers. Call it last: afterwards fasthttp can
// no longer look them up.
//
// A header that is also announced as a trailer keeps fasthttp's spelling, and so does the announcement. If either were set again,
// fasthttp would take the header out of the head.
func RestoreNames(ctx *fasthttp.RequestCtx) {
	s := spellingOf(ctx)
	if s == nil {
		return
	}
	type header struct{ name, value string }
	var headers []header
	h := &ctx.Response.Header
	h.DisableNormalizing()
	mayRespellTrailer := s.trailer != "" && len(h.PeekTrailerKeys()) > 0
	for name, value := range h.All() {
		if isAnnounced := slices.ContainsFunc(h.PeekTrailerKeys(), func(key []byte) bool { return bytes.Equal(key, name) }); isAnnounced {
			mayRespellTrailer = false
		} else if !isWrittenByFasthttp(name) {
			headers = append(headers, header{string(name), string(value)})
		}
	}
	for _, one := range headers { // all of them, to keep their order
		h.Del(one.name)
	}
	for _, one := range headers {
		if as, ok := s.names[one.name]; ok {
			one.name = as
		}
		h.Add(one.name, one.value)
	}
	if mayRespellTrailer {
		_ = h.SetTrailer(s.trailer) // this value was accepted before
	}
}
