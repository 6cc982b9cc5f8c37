package bayeux

import (
	"bytes"
	"net/url"
	"strings"
)

// Texts returns the JSON texts in the body of a POST, each of which holds messages. This is the
// body itself or, for a form, its "message" fields, which Faye uses for requests to another origin.
// A body that begins like JSON is treated as JSON even if its type is that of a form, because curl
// -d always sends that type. The result is empty for a form that is invalid or has no such field.
//
// Use this function wherever messages of a request are read, so that balancer and comet see the
// same ones. The result may alias body.
func Texts(contentType string, body []byte) [][]byte {
	mime, _, _ := strings.Cut(contentType, ";")
	if !strings.EqualFold(strings.Trim(mime, " \t"), "application/x-www-form-urlencoded") {
		return [][]byte{body}
	}
	if text := bytes.TrimLeft(body, " \t\r\n"); len(text) > 0 && (text[0] == '[' || text[0] == '{') {
		return [][]byte{body}
	}
	var texts [][]byte
	for pair := range strings.SplitSeq(string(body), "&") {
		name, value, _ := strings.Cut(pair, "=")
		name, err := url.QueryUnescape(name)
		if err != nil {
			return nil
		}
		if name != "message" {
			continue
		}
		text, err := url.QueryUnescape(value)
		if err != nil {
			return nil
		}
		texts = append(texts, []byte(text))
	}
	return texts
}

// ParseAll parses the messages of several texts, one after the other. It is an error if there are
// no texts.
func ParseAll(texts [][]byte) ([]Message, error) {
	switch len(texts) {
	case 0:
		return nil, ErrSyntax
	case 1:
		return Parse(texts[0])
	}
	var all []Message
	size := 0
	for _, text := range texts {
		size += len(text)
	}
	for _, text := range texts {
		messages, err := Parse(text)
		if err != nil {
			return nil, err
		}
		all = append(all, messages...)
		if len(all) > maxMessagesIn(size) {
			return nil, errTooMany
		}
	}
	return all, nil
}
