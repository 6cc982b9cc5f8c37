package bayeux

import "bytes"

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
// are escaped.
func AppendJSONP(dst []byte, callback string, answer []byte) []byte {
	dst = append(dst, "/**/"...)
	dst = append(dst, callback...)
	dst = append(dst, '(')
	if bytes.Contains(answer, lineSeparator) || bytes.Contains(answer, paragraphSeparator) {
		answer = bytes.ReplaceAll(answer, lineSeparator, []byte(`\u2028`))
		answer = bytes.ReplaceAll(answer, paragraphSeparator, []byte(`\u2029`))
	}
	dst = append(dst, answer...)
	return append(dst, ");"...)
}
