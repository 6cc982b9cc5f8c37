package cut

import (
	"bytes"

	"github.com/halleycomet/halley/internal/net/wsframe"
)

// A Filter is given the bytes of one direction in their order, of all connections together,
// and says how many of them pass. The rest is dropped, and so is all that comes after it.
type Filter func(p []byte) (pass int)

// Nothing passes nothing.
func Nothing() Filter { return func([]byte) int { return 0 } }

// Bytes passes n bytes: over WebSocket, less than a frame.
func Bytes(n int) Filter {
	return func(p []byte) int {
		pass := min(n, len(p))
		n -= pass
		return pass
	}
}

// Body passes the header of an HTTP answer and n bytes of its body.
func Body(n int) Filter {
	end := []byte("\r\n\r\n")
	var head []byte
	var body Filter
	return func(p []byte) int {
		if body != nil {
			return body(p)
		}
		before := len(head)
		head = append(head, p...)
		i := bytes.Index(head, end)
		if i < 0 {
			return len(p)
		}
		body = Bytes(n)
		rest := i + len(end) - before
		return rest + body(p[rest:])
	}
}

// Frames passes n whole WebSocket frames. The first byte that it is given must begin a frame.
func Frames(n int) Filter {
	var frames wsframe.Follower
	return func(p []byte) (pass int) {
		for n > 0 && pass < len(p) {
			pass += frames.Next(p[pass:])
			if frames.AtFrameBoundary() {
				n--
			}
		}
		return pass
	}
}
