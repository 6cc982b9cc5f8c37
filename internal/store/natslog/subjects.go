package natslog

import (
	"net/url"
	"strings"
)

// These fields of the header have the sender and the origin of a message that is a record of its own.
const (
	UserHeader   = "Halley-User"
	OriginHeader = "Halley-Origin"
)

// ChannelOf returns the channel of a subject without the log's prefix.
func ChannelOf(subject string) string { return "/" + Unescape(strings.ReplaceAll(subject, ".", "/")) }

// AppendEscaped appends a text in a form that fits a token of a subject, and a header.
func AppendEscaped(out []byte, text string) []byte {
	const hex = "0123456789ABCDEF"
	for _, c := range []byte(text) {
		if ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') || ('0' <= c && c <= '9') || c == '-' || c == '_' {
			out = append(out, c)
		} else {
			out = append(out, '%', hex[c>>4], hex[c&15])
		}
	}
	return out
}

// Unescape leaves alone what [AppendEscaped] cannot have written: one message of another program must not block the log.
func Unescape(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		return plain
	}
	return text
}
