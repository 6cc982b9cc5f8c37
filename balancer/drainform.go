package balancer

import (
	"bytes"
	"errors"
	"net/url"

	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/bayeux"
)

// write replaces the request's messages, keeping the encoding that the client used: JSON or a form in the
// body of a POST, or the query of a GET for JSONP.
func (rq *request) write(messages []bayeux.Message, out *upstream.Request, from *headers.Request) {
	text := appendMessages(nil, messages)
	if rq.ctx.IsGet() {
		path, _ := headers.Target(from.Header)
		from.Target = replaceMessages(path, text)
		return
	}
	if mime := rq.ctx.Request.Header.ContentType(); isForm(mime, rq.out.Body) {
		text = append([]byte("message="), url.QueryEscape(string(text))...)
	}
	out.Body, from.Body = text, int64(len(text))
}

// isForm reports whether bayeux.Texts treats the body as a form.
func isForm(mime, body []byte) bool {
	texts := bayeux.Texts(string(mime), body)
	return len(texts) != 1 || !bytes.Equal(texts[0], body)
}

// appendMessages appends messages as they came, in an array.
func appendMessages(dst []byte, messages []bayeux.Message) []byte {
	dst = append(dst, '[')
	for i := range messages {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, messages[i].Raw...)
	}
	return append(dst, ']')
}

// replaceMessages replaces all message parameters in a query with one that holds text. Other parameters
// are unchanged.
func replaceMessages(path, text []byte) []byte {
	path, query, _ := bytes.Cut(path, []byte{'?'})
	out := append(append([]byte(nil), path...), '?')
	for pair := range bytes.SplitSeq(query, []byte{'&'}) {
		name, _, _ := bytes.Cut(pair, []byte{'='})
		if plain, err := url.QueryUnescape(string(name)); err != nil || plain == "message" || len(pair) == 0 {
			continue
		}
		out = append(append(out, pair...), '&')
	}
	return append(append(out, "message="...), url.QueryEscape(string(text))...)
}

// unwrapJSONP strips the callback wrapper from an answer.
func unwrapJSONP(callback string, answer []byte) []byte {
	if callback == "" {
		return answer
	}
	_, rest, found := bytes.Cut(answer, []byte(callback+"("))
	end := bytes.LastIndexByte(rest, ')')
	if !found || end < 0 {
		return answer
	}
	return rest[:end]
}

var errStranger = errors.New("the session does not belong to the draining comet")
