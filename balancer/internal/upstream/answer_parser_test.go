package upstream

import (
	"bytes"
	"testing"
)

// isPrintable reads eight bytes at once, so a byte must count alike in each place and beside any other.
func TestControlCharactersAreFoundAnywhere(t *testing.T) {
	t.Parallel()
	isAllowed := func(c int) bool { return c == '\t' || (c >= ' ' && c != 0x7f) }
	for at := range 18 {
		text := bytes.Repeat([]byte("a"), 19)
		for first := range 256 {
			for second := range 256 {
				text[at], text[at+1] = byte(first), byte(second)
				if got, want := isPrintable(text), isAllowed(first) && isAllowed(second); got != want {
					t.Fatalf("%q: printable is %v, want %v", text, got, want)
				}
			}
		}
	}
}
