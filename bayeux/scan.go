package bayeux

import (
	"strings"

	"github.com/tidwall/gjson"
)

// These functions find where JSON values begin and end, without decoding them. Each message goes through them at every
// comet that it passes, and gjson's iterators take three times as long. For invalid JSON their results are
// unspecified, but within the text.

// nextToken returns the first index from i on that holds neither white space nor a separator.
func nextToken(s string, i int) int {
	for i < len(s) && (s[i] <= ' ' || s[i] == ',' || s[i] == ':') {
		i++
	}
	return i
}

// stringEnd returns the index after the string whose opening quote is s[i].
func stringEnd(s string, i int) int {
	for {
		n := strings.IndexByte(s[i+1:], '"')
		if n < 0 {
			return len(s)
		}
		i += n + 1
		backslashes := 0
		for s[i-1-backslashes] == '\\' {
			backslashes++
		}
		if backslashes%2 == 0 {
			return i + 1
		}
	}
}

// valueEnd returns the index after the value that begins at i, and how deeply its arrays and objects are nested.
func valueEnd(s string, i int) (end, deepest int) {
	for depth := 0; i < len(s); i++ {
		switch s[i] {
		case '"':
			i = stringEnd(s, i) - 1
		case '[', '{':
			depth++
			deepest = max(deepest, depth)
		case ']', '}':
			depth--
			if depth < 0 {
				return i, deepest
			}
		case ',', ' ', '\t', '\n', '\r':
			if depth == 0 {
				return i, deepest
			}
		}
	}
	return i, deepest
}

// tooDeep reports whether JSON that lies within depth levels is nested deeper than MaxDepth.
func tooDeep(s string, depth int) bool {
	_, deepest := valueEnd(s, nextToken(s, 0))
	return depth+deepest > MaxDepth
}

// eachMember calls f with the texts of each key and value of the object that begins at i, and returns the index after it.
func eachMember(s string, i int, f func(key, value string)) int {
	for i = nextToken(s, i+1); i < len(s) && s[i] == '"'; i = nextToken(s, i) {
		key := s[i:stringEnd(s, i)]
		begin := nextToken(s, i+len(key))
		i, _ = valueEnd(s, begin)
		f(key, s[begin:i])
	}
	return min(i+1, len(s))
}

// unquoteJSON returns the string that a JSON value represents, and "" if it is no string.
func unquoteJSON(value string) string {
	switch {
	case len(value) < 2 || value[0] != '"':
		return ""
	case strings.IndexByte(value, '\\') < 0:
		return value[1 : len(value)-1]
	}
	return gjson.Parse(value).Str
}
