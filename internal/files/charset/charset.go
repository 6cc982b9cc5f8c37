// Package charset converts files saved by editors, shells and spreadsheets to plain UTF-8. It handles UTF-8
// with a byte order mark, UTF-16 with or without one, and UTF-32 with one.
//
// Other encodings (Windows-1252, say) cannot be told from each other, so nothing is guessed: [Text] refuses
// them and says where. The package has no state and starts nothing.
package charset

import (
	"bytes"
	"fmt"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	utf "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

// markedEncoding is an encoding that is recognized by its byte order mark.
type markedEncoding struct {
	name string
	mark string
	encoding.Encoding
}

const utf8Name = "UTF-8"

// markedEncodings lists UTF-32 before UTF-16, because a UTF-32 mark begins with a UTF-16 mark.
var markedEncodings = []markedEncoding{
	{utf8Name, "\xef\xbb\xbf", utf.UTF8},
	{"UTF-32", "\xff\xfe\x00\x00", utf32.UTF32(utf32.LittleEndian, utf32.IgnoreBOM)},
	{"UTF-32", "\x00\x00\xfe\xff", utf32.UTF32(utf32.BigEndian, utf32.IgnoreBOM)},
	{"UTF-16", "\xff\xfe", utf16le},
	{"UTF-16", "\xfe\xff", utf16be},
}

var (
	utf16le = utf.UTF16(utf.LittleEndian, utf.IgnoreBOM)
	utf16be = utf.UTF16(utf.BigEndian, utf.IgnoreBOM)
)

// Decode converts data to UTF-8 without a mark if its encoding is clear, and otherwise returns it
// unchanged: certificates may be surrounded by comments in any encoding, and a random secret may happen to
// begin with a UTF-16 mark. UTF-16 and UTF-32 are therefore converted only if the text is mostly ASCII, as
// all keys and tokens are.
func Decode(data []byte) []byte {
	text, name, ok := toUTF8(data)
	ascii := 0
	for _, b := range text {
		if b < utf8.RuneSelf {
			ascii++
		}
	}
	if !ok || (name != utf8Name && ascii < utf8.RuneCount(text)/2) {
		return data
	}
	return text
}

// toUTF8 converts data and names its apparent encoding. If data is invalid in that encoding, it is returned
// unchanged and ok is false.
func toUTF8(data []byte) (text []byte, name string, ok bool) {
	f, mark := detectEncoding(data)
	text, err := f.NewDecoder().Bytes(data[len(mark):])
	if err != nil || bytes.ContainsRune(text, utf8.RuneError) {
		return data, f.name, false
	}
	return text, f.name, true
}

// detectEncoding finds the encoding by its mark. Unmarked text is UTF-16 if at least half of its characters have a
// zero high byte, and UTF-8 otherwise.
func detectEncoding(data []byte) (f markedEncoding, mark string) {
	for _, f := range markedEncodings {
		if bytes.HasPrefix(data, []byte(f.mark)) {
			return f, f.mark
		}
	}
	var zeros [2]int
	for i, b := range data {
		if b == 0 {
			zeros[i%2]++
		}
	}
	switch half := (len(data) + 3) / 4; {
	case len(data) < 4:
	case zeros[0] == 0 && zeros[1] >= half:
		return markedEncoding{name: "UTF-16", Encoding: utf16le}, ""
	case zeros[1] == 0 && zeros[0] >= half:
		return markedEncoding{name: "UTF-16", Encoding: utf16be}, ""
	}
	return markedEncoding{name: utf8Name, Encoding: utf.UTF8}, ""
}

// Error is why a file cannot be read as text.
type Error struct {
	Line int // where the problem was found
	Why  string
}

func (e *Error) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Why) }

// Text is [Decode] for data that must be valid text; its errors are of type [*Error]. Comments, which begin
// with # at the beginning of a line or after a blank, may be in any encoding, since only people read them.
func Text(data []byte) ([]byte, error) {
	text, name, ok := toUTF8(data)
	if !ok && name != utf8Name {
		return nil, &Error{1, fmt.Sprintf("the file begins in %s but is not valid %[1]s; save it as UTF-8", name)}
	}
	number := 0
	for line := range bytes.Lines(text) {
		number++
		if bytes.IndexByte(line, 0) >= 0 {
			return nil, &Error{number, "contains a zero byte, so this is not a text file"}
		}
		if !utf8.Valid(line) && !utf8.Valid(stripComment(line)) {
			return nil, &Error{number, "is not UTF-8, but perhaps Windows-1252 or another code page; save it as UTF-8"}
		}
	}
	return bytes.TrimPrefix(text, []byte("\ufeff")), nil
}

// stripComment is the line up to its comment. A # within quotes does not start a comment.
func stripComment(line []byte) []byte {
	var quote byte
	for i, b := range line {
		switch {
		case quote != 0:
			if b == quote {
				quote = 0
			}
		case b == '"' || b == '\'':
			quote = b
		case b == '#' && (i == 0 || line[i-1] == ' ' || line[i-1] == '\t'):
			return line[:i]
		}
	}
	return line
}
