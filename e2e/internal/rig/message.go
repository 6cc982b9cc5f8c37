package rig

import (
	"bytes"
	"crypto/sha1"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"

	"github.com/halleycomet/halley/internal/net/wsframe"
)

// head is what is read of a request or an answer.
type head struct {
	first     []byte // line
	length    int    // of the body
	isChunked bool
	websocket bool   // an upgrade to it is asked for, or granted
	key       []byte // Sec-WebSocket-Key
	accept    []byte // Sec-WebSocket-Accept
}

var end = []byte("\r\n\r\n")

// readHead reads a head; size is 0 while it is not complete.
func readHead(data []byte) (h head, size int, err error) {
	stop := bytes.Index(data, end)
	if stop < 0 {
		if len(data) > 32<<10 {
			return h, 0, fmt.Errorf("no end of a head in %d bytes: %.80q", len(data), data)
		}
		return h, 0, nil
	}
	first, rest, _ := bytes.Cut(data[:stop+2], end[:2])
	h.first = first
	for len(rest) > 0 {
		var line []byte
		line, rest, _ = bytes.Cut(rest, end[:2])
		name, value, ok := bytes.Cut(line, []byte{':'})
		if !ok {
			return h, 0, fmt.Errorf("header %q", line)
		}
		value = bytes.TrimSpace(value)
		switch len(name) {
		case len("Upgrade"):
			h.websocket = h.websocket || (equal(name, "Upgrade") && equal(value, "websocket"))
		case len("Content-Length"):
			if equal(name, "Content-Length") {
				if h.length, err = strconv.Atoi(string(value)); err != nil {
					return h, 0, fmt.Errorf("header %q", line)
				}
			}
		case len("Sec-WebSocket-Key"): // and Transfer-Encoding
			switch {
			case equal(name, "Sec-WebSocket-Key"):
				h.key = value
			case equal(name, "Transfer-Encoding"):
				h.isChunked = true
			}
		case len("Sec-WebSocket-Accept"):
			if equal(name, "Sec-WebSocket-Accept") {
				h.accept = value
			}
		}
	}
	return h, stop + len(end), nil
}

// readBody appends the parts of the body that follows a head. isWhole is false while more has to come.
func readBody(parts [][]byte, h head, data []byte) (_ [][]byte, rest []byte, isWhole bool, err error) {
	if !h.isChunked {
		if len(data) < h.length {
			return nil, nil, false, nil
		}
		return append(parts, data[:h.length]), data[h.length:], true, nil
	}
	for {
		line, after, found := bytes.Cut(data, end[:2])
		if !found {
			return nil, nil, false, nil
		}
		size, err := strconv.ParseUint(string(line), 16, 24)
		if err != nil || len(after) < int(size)+2 {
			return nil, nil, false, err
		}
		data = after[size+2:]
		if size == 0 {
			return parts, data, true, nil
		}
		parts = append(parts, after[:size])
	}
}

// addUpTo reports whether the parts together are the text.
func addUpTo(parts [][]byte, text string) bool {
	for _, part := range parts {
		if len(part) > len(text) || string(part) != text[:len(part)] {
			return false
		}
		text = text[len(part):]
	}
	return text == ""
}

func equal(a []byte, b string) bool { return bytes.EqualFold(a, []byte(b)) }

// acceptKey answers a Sec-WebSocket-Key (RFC 6455, 4.2.2).
func acceptKey(key []byte) string {
	sum := sha1.Sum(append(append([]byte(nil), key...), "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"...))
	return base64.StdEncoding.EncodeToString(sum[:])
}

// text begins each frame.
const text = wsframe.Fin | wsframe.OpText

// frame is a text frame of WebSocket. A client masks (RFC 6455, 5.3); a mask of
// zeros leaves the payload as it is, and is a mask.
func frame(payload []byte, masked bool) []byte {
	if masked {
		return wsframe.AppendMasked(nil, text, 0, payload)
	}
	return wsframe.AppendFrame(nil, text, payload)
}

// readFrame reads one frame of a client or of a server; size is 0 while it is not
// complete.
func readFrame(data []byte) (payload []byte, size int, err error) {
	h, size := wsframe.ParseHeader(data)
	switch {
	case size == 0:
		return nil, 0, nil
	case h.First != text:
		return nil, 0, fmt.Errorf("a frame begins with %#x", h.First)
	case h.Size > 1<<24:
		return nil, 0, fmt.Errorf("a frame of %d bytes", h.Size)
	case h.Mask != 0:
		return nil, 0, errors.New("a mask that is not of zeros")
	case uint64(len(data)-size) < h.Size:
		return nil, 0, nil
	}
	end := size + int(h.Size)
	return data[size:end], end, nil
}
