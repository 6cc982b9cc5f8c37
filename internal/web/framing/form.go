package framing

import (
	"bytes"
	"slices"
)

// FormEnd finds out whether anything follows the first closing boundary of a multipart form. A fasthttp server may parse such bytes as
// another request, whose response would go to the next client. A nil FormEnd stands for a body that is no form.
type FormEnd struct {
	delimiter []byte
	isFound   bool
	before    []byte // Until the delimiter is found, these are the last bytes so far, with which it may begin.
	after     []byte // These are the first bytes behind it, and at most one more than a line end has.
}

// NewFormEnd returns nil if there is no boundary.
func NewFormEnd(boundary []byte) *FormEnd {
	if len(boundary) == 0 {
		return nil
	}
	dashes := []byte("--")
	return &FormEnd{delimiter: slices.Concat(dashes, boundary, dashes)}
}

// Scan is given each part of the body in turn.
func (f *FormEnd) Scan(part []byte) {
	if f == nil {
		return
	}
	if !f.isFound {
		part, f.isFound = f.cutDelimiter(part)
	}
	room := len("\r\n") + 1 - len(f.after)
	f.after = append(f.after, part[:min(len(part), room)]...)
}

// cutDelimiter returns what follows the delimiter, if that ends within part.
func (f *FormEnd) cutDelimiter(part []byte) (rest []byte, isFound bool) {
	size := len(f.delimiter)
	seam := append(f.before, part[:min(len(part), size)]...) //nolint:gocritic // It replaces f.before.
	if at := bytes.Index(seam, f.delimiter); at >= 0 {
		return part[at+size-len(f.before):], true
	}
	// A search for the leading dashes is slow, because a form has so many.
	distinct := bytes.TrimLeft(f.delimiter, "-")
	if at := bytes.Index(part, distinct); at >= 0 {
		if _, rest, isFound = bytes.Cut(part[max(0, at-size):], f.delimiter); isFound {
			return rest, true
		}
	}
	if len(part) <= size {
		part = seam
	}
	f.before = append(seam[:0], part[max(0, len(part)-size):]...)
	return nil, false
}

// MayLeaveBytes reports whether the body that was scanned is a form that does not end with its first closing boundary.
func (f *FormEnd) MayLeaveBytes() bool {
	if f == nil {
		return false
	}
	endsThere := len(f.after) == 0 || string(f.after) == "\r\n"
	return !f.isFound || !endsThere
}
