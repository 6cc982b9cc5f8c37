package upstream

import (
	"bytes"
	"strconv"

	"github.com/halleycomet/halley/balancer/internal/headers"
)

// An event loop passes a chunked answer on unchanged only if that has arrived whole, and has neither extensions nor trailers. All others
// go through a chunkDecoder, which decides which of them are malformed.

var lineEnd = []byte("\r\n")

// cutChunk returns the content of the first chunk in p, and what follows it. Only the last chunk of a body is empty.
func cutChunk(p []byte) (content, rest []byte, ok bool) {
	const maxDigits = 6
	digits, rest, _ := bytes.Cut(p, lineEnd)
	if len(digits) > maxDigits {
		return nil, nil, false
	}
	size, err := strconv.ParseUint(string(digits), 16, 32)
	if err != nil || int(size) > len(rest) {
		return nil, nil, false
	}
	content = rest[:size]
	rest, ok = bytes.CutPrefix(rest[size:], lineEnd)
	return content, rest, ok
}

// End returns where a plain answer ends in data, which begins with its head. isWhole is false if it does not end there.
func (a *Answer) End(data []byte) (end int, isWhole bool) {
	if a.Body != headers.Chunked {
		return a.Head + a.Body, a.Head+a.Body <= len(data)
	}
	data = data[:min(len(data), MaxLoopAnswer)]
	for content, rest, ok := cutChunk(data[a.Head:]); ok; content, rest, ok = cutChunk(rest) {
		if len(content) == 0 {
			return len(data) - len(rest), true
		}
	}
	return 0, false
}

// Content returns the body of a whole plain answer without its framing. It joins chunks in room, which it may enlarge.
func (a *Answer) Content(data []byte, room *[]byte) []byte {
	if a.Body != headers.Chunked {
		return data[a.Head:]
	}
	*room = (*room)[:0]
	for content, rest, _ := cutChunk(data[a.Head:]); len(content) > 0; content, rest, _ = cutChunk(rest) {
		*room = append(*room, content...)
	}
	return *room
}
