// Package escape keeps text from clients and servers from controlling a terminal.
//
// Control characters (C0, DEL, C1) and those that reorder or break lines are written as \uXXXX, and bytes that are not
// UTF-8 as \ufffd. That is how JSON spells them, so compact or indented JSON keeps its value.
//
// The package has no goroutines, no locks and no state.
package escape

import (
	"fmt"
	"unicode"
	"unicode/utf8"
)

// IsControl reports whether a terminal may act on r instead of showing it.
func IsControl(r rune) bool {
	switch {
	case r < '\u2028':
		return unicode.IsControl(r)
	case r <= '\u202e': // line and paragraph separators, bidirectional embeddings and overrides
		return true
	}
	return '\u2066' <= r && r <= '\u2069' // bidirectional isolates
}

// Text escapes all control characters in text, so that it also stays on its line.
func Text(text string) string { return string(escapeRunes([]byte(text), IsControl)) }

// Lines is like [Text], but keeps line feeds and tabs. If there is nothing to escape, it returns text itself.
func Lines(text []byte) []byte {
	return escapeRunes(text, func(r rune) bool { return r != '\n' && r != '\t' && IsControl(r) })
}

func escapeRunes(text []byte, control func(rune) bool) []byte {
	var out []byte
	done := 0
	for i := 0; i < len(text); {
		if c := text[i]; ' ' <= c && c <= '~' {
			i++
			continue
		}
		r, n := utf8.DecodeRune(text[i:])
		if (r == utf8.RuneError && n == 1) || control(r) {
			out = fmt.Appendf(append(out, text[done:i]...), `\u%04x`, r)
			done = i + n
		}
		i += n
	}
	if out == nil {
		return text
	}
	return append(out, text[done:]...)
}
