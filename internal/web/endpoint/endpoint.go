// Package endpoint tells which paths belong to the Bayeux endpoint. Comet and balancer share it, so that
// the balancer applies sticky routing to exactly the requests that comets serve.
//
// A path may be written in several ways. Any character may be escaped (RFC 3986, 2.4:
// /%63ometd is /cometd), and a segment may have parameters (3.3): servlet containers write
// the session into links, /cometd;jsessionid=node01, until they know that cookies work. Empty segments
// are ignored, since clients that join URLs make them.
//
// Routers disagree about dots, so these never lead into an endpoint ([Contains]), and a comet serves no path
// that they might lead out of it ([HasDotDot]). The balancer must also reckon with servers that resolve them
// ([MayReach]).
//
// It owns no goroutine and no lock.
package endpoint

import (
	"bytes"
	pathpkg "path"
	"strings"
)

// Contains reports whether a raw request path, without its query, is the endpoint or below it.
func Contains(endpoint string, path []byte) bool {
	if rest, ok := bytes.CutPrefix(path, []byte(endpoint)); ok && (len(rest) == 0 || rest[0] == '/' || endpoint == "/") {
		return true // the common case
	}
	for i := range len(endpoint) {
		if endpoint[i] == '/' && i > 0 {
			path = skipParameters(path)
		}
		c, rest := nextChar(path)
		if len(path) == 0 || c != endpoint[i] {
			return false
		}
		path = rest
		if c == '/' {
			path = skipEmptySegments(path)
		}
	}
	path = skipParameters(path)
	c, _ := nextChar(path)
	return len(path) == 0 || c == '/' || endpoint == "/"
}

// MayReach is like [Contains], but also holds if a server that resolves dots would find the path at the endpoint.
func MayReach(endpoint string, path []byte) bool {
	return Contains(endpoint, path) || (mayHaveDots(path) && strings.HasPrefix(pathpkg.Clean(string(decodePath(path)))+"/", endpoint+"/"))
}

// HasDotDot reports whether a path has the segment "..", in any spelling.
func HasDotDot(path []byte) bool {
	return mayHaveDots(path) && bytes.Contains(append(decodePath(path), '/'), []byte("/../"))
}

func mayHaveDots(path []byte) bool {
	return bytes.Contains(path, []byte("/.")) || bytes.IndexByte(path, '%') >= 0
}

// decodePath returns a copy of a path without parameters and escapes.
func decodePath(path []byte) (plain []byte) {
	for path = WithoutParameters(path); len(path) > 0; {
		var c byte
		c, path = nextChar(path)
		plain = append(plain, c)
	}
	return plain
}

// skipEmptySegments cuts off the empty segments with which a path goes on after a slash.
func skipEmptySegments(path []byte) []byte {
	for {
		c, rest := nextChar(skipParameters(path))
		if c != '/' {
			return path
		}
		path = rest
	}
}

// WithoutParameters is a path without the parameters of its segments.
func WithoutParameters(path []byte) []byte {
	if bytes.IndexByte(path, ';') < 0 {
		return path
	}
	var plain []byte
	for len(path) > 0 {
		path = skipParameters(path)
		if len(path) > 0 {
			plain, path = append(plain, path[0]), path[1:]
		}
	}
	return plain
}

// skipParameters cuts off the parameters with which a path begins.
func skipParameters(path []byte) []byte {
	if len(path) == 0 || path[0] != ';' {
		return path
	}
	if end := bytes.IndexByte(path, '/'); end >= 0 {
		return path[end:]
	}
	return nil
}

// nextChar is the first character of a path, which may be escaped, and what follows it.
func nextChar(path []byte) (c byte, rest []byte) {
	if len(path) == 0 {
		return 0, nil
	}
	if path[0] == '%' && len(path) >= 3 {
		if high, low := hexValue(path[1]), hexValue(path[2]); high >= 0 && low >= 0 {
			return byte(high<<4 | low), path[3:]
		}
	}
	return path[0], path[1:]
}

// hexValue is the value of a hexadecimal digit, or -1.
func hexValue(c byte) int {
	switch {
	case c >= '0' && c <= '9':
		return int(c - '0')
	case c >= 'a' && c <= 'f':
		return int(c-'a') + 10
	case c >= 'A' && c <= 'F':
		return int(c-'A') + 10
	}
	return -1
}
