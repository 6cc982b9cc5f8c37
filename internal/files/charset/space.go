package charset

import (
	"bytes"
	"errors"
)

// NoBreakSpaces look like a space, but do not separate anything. They come with text that is copied from a web page or a chat.
const NoBreakSpaces = "\u00a0\u2007\u202f"

// FindNoBreakSpace returns an error for the first no-break space outside a comment, or nil. Since such a space can be
// meant, it must not be the only reason to refuse a file.
func FindNoBreakSpace(text []byte) *Error {
	number := 0
	for line := range bytes.Lines(text) {
		number++
		if bytes.ContainsAny(stripComment(line), NoBreakSpaces) {
			return &Error{number, "contains a no-break space, which only looks like a space; replace it with an ordinary one"}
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
