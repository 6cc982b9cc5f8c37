package files

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const encodingAdvice = "; save it as UTF-8"

// toUTF8 converts data that begins with a byte order mark, and drops the mark. Invalid UTF-16 becomes U+FFFD and invalid
// UTF-8 stays as it is, so the conversion cannot fail.
func toUTF8(data []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	return text
}

// Decode converts data that need not be text. A random secret may happen to begin with a byte order mark, so data stays
// as it is unless the result is valid. UTF-16 must also be mostly ASCII, as all keys and tokens are. These conditions
// must not change, because they decide which key a secret's file holds.
func Decode(data []byte) []byte {
	text := toUTF8(data)
	ascii := 0
	for _, b := range text {
		if b < utf8.RuneSelf {
			ascii++
		}
	}
	isValid := !bytes.ContainsRune(text, utf8.RuneError)
	isMostlyASCII := ascii >= utf8.RuneCount(text)/2
	if isValid && (utf8.Valid(data) || isMostlyASCII) {
		return text
	}
	return data
}

// CheckSecret refuses a result of [Decode] that looks like UTF-16 without a mark, or like UTF-32. Taken byte for byte, it
// would silently be another key than its author typed. Random bytes practically never have so many zeros.
func CheckSecret(secret []byte) error {
	const minLength = 16
	if len(secret) >= minLength && 3*bytes.Count(secret, []byte{0}) >= len(secret) {
		return errors.New("at least a third of the secret's bytes are zero, as in UTF-16 or UTF-32" + encodingAdvice)
	}
	return nil
}

// TextError is why a file cannot be read as text.
type TextError struct {
	Line int // where the problem was found
	Why  string
}

func (e *TextError) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Why) }

// Text converts data that must be valid text; its errors are of type [*TextError]. Comments, which begin
// with # at the beginning of a line or after a blank, may be in any encoding, since only people read them.
func Text(data []byte) ([]byte, error) {
	const replacement = "\ufffd"
	text := toUTF8(data)
	wasUTF16 := !bytes.HasSuffix(data, text)
	number := 0
	for line := range bytes.Lines(text) {
		number++
		switch {
		case bytes.IndexByte(line, 0) >= 0:
			return nil, &TextError{number, "contains a zero byte, so it is UTF-16, UTF-32 or not text" + encodingAdvice}
		case wasUTF16 && bytes.Contains(line, []byte(replacement)):
			return nil, &TextError{number, "is not valid UTF-16, although the file begins in UTF-16" + encodingAdvice}
		case !utf8.Valid(line) && !utf8.Valid(stripComment(line)):
			return nil, &TextError{number, "is not UTF-8, but perhaps Windows-1252 or another code page" + encodingAdvice}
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

// NoBreakSpaces look like a space, but do not separate anything. They come with text that is copied from a web page or a chat.
const NoBreakSpaces = "\u00a0\u2007\u202f"

// FindNoBreakSpace returns an error for the first no-break space outside a comment, or nil. Since such a space can be
// meant, it must not be the only reason to refuse a file.
func FindNoBreakSpace(text []byte) *TextError {
	number := 0
	for line := range bytes.Lines(text) {
		number++
		if bytes.ContainsAny(stripComment(line), NoBreakSpaces) {
			return &TextError{number, "contains a no-break space, which only looks like a space; replace it with an ordinary one"}
		}
	}
	return nil
}

// BlameNoBreakSpace adds the error of [FindNoBreakSpace] to the errors of a text, if it has any.
func BlameNoBreakSpace(text []byte, err error) error {
	if err == nil {
		return nil
	}
	if space := FindNoBreakSpace(text); space != nil {
		return errors.Join(err, space)
	}
	return err
}
