package bayeux

import (
	"bytes"
	"strings"
)

// MaxCallbackLen is the maximum length of a JSONP callback name, in characters (CometD's
// callbackParameterMaxLength).
const MaxCallbackLen = 64

// ValidCallback reports whether a callback name may be written into a script. As in CometD, it must
// consist of letters, digits, dots, underscores and hyphens.
func ValidCallback(name string) bool {
	if name == "" || len(name) > MaxCallbackLen {
		return false
	}
	for i := range len(name) {
		switch c := name[i]; {
		case '0' <= c && c <= '9', 'A' <= c && c <= 'Z', 'a' <= c && c <= 'z', c == '.', c == '_', c == '-':
		default:
			return false
		}
	}
	return true
}

var (
	lineSeparator      = []byte("\u2028")
	paragraphSeparator = []byte("\u2029")
)

// AppendJSONP appends an answer for callback-polling. As in Faye, the answer begins with a comment, so that the client
// cannot choose its first bytes. The two line terminators that are valid in JSON strings but not in older JavaScript
// are escaped, and a member "__proto__" gets a third underscore at its end.
func AppendJSONP(dst []byte, callback string, answer []byte) []byte {
	dst = append(dst, "/**/"...)
	dst = append(dst, callback...)
	dst = append(dst, '(')
	if bytes.Contains(answer, lineSeparator) || bytes.Contains(answer, paragraphSeparator) {
		answer = bytes.ReplaceAll(answer, lineSeparator, []byte(`\u2028`))
		answer = bytes.ReplaceAll(answer, paragraphSeparator, []byte(`\u2029`))
	}
	dst = appendWithoutPrototypes(dst, answer)
	return append(dst, ");"...)
}

// prototypeKey is an ordinary name in JSON. In a script it sets the object's prototype, and twice it is a syntax error.
const prototypeKey = "__proto__"

// appendWithoutPrototypes renames such members. The result is still JSON, which balancers read.
func appendWithoutPrototypes(dst, answer []byte) []byte {
	if !bytes.Contains(answer, []byte(prototypeKey)) && !bytes.Contains(answer, []byte(`\u00`)) {
		return append(dst, answer...)
	}
	for rest := string(answer); ; {
		begin := strings.IndexByte(rest, '"')
		if begin < 0 {
			return append(dst, rest...)
		}
		end := stringEnd(rest, begin)
		dst = append(dst, rest[:end]...)
		if strings.HasPrefix(strings.TrimLeft(rest[end:], " \t\r\n"), ":") && unquoteJSON(rest[begin:end]) == prototypeKey {
			dst = append(dst[:len(dst)-1], `_"`...)
		}
		rest = rest[end:]
	}
}
