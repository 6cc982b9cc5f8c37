package comet

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/bayeux"
)

// answer is the response to a long-polling request or, if callback is set, a callback-polling request.
// Messages come first, then replies, with the connect reply last. Only a handshake reply precedes its
// messages.
type answer struct {
	callback string
	messages []*outgoing
	replies  []bayeux.Reply
	status   int  // set if the answer has no body, otherwise 0
	last     bool // the connection is closed after it
}

// connect adds the reply to a connect that ended for the given reason, and the messages that go with
// it. s is nil if the session is unknown.
func (a *answer) connect(srv *Server, s *session, c *connect, why outcome) {
	reply, messages := c.reply, []*outgoing(nil)
	switch {
	case reply.Error != "":
		if s != nil && s.endedByServer() {
			messages = s.takeLast()
		}
	case why == outcomeReplaced:
		a.status = srv.cfg.DuplicateMetaConnectHTTPResponseCode
		return
	case why == outcomeClientGone: // leave the messages queued
		a.last = true
		a.replies = append(a.replies, s.reconnectReply(reply))
		return
	default:
		reply, messages = s.answerPoll(reply, why, c.number)
	}
	a.addMessages(messages)
	if reply, ok := srv.outgoingReply(c.message, s, reply); ok {
		a.replies = append(a.replies, reply)
	}
}

// addMessages adds messages without modifying the caller's slice.
func (a *answer) addMessages(messages []*outgoing) {
	if len(a.messages) == 0 {
		a.messages = messages
	} else if len(messages) > 0 {
		a.messages = slices.Concat(a.messages, messages)
	}
}

// size is about how many bytes the body has.
func (a *answer) size() int {
	size := 2 + len(a.messages) + 160*len(a.replies)
	for _, m := range a.messages {
		size += len(m.json)
	}
	return size
}

// appendTo appends the body, and sets the headers and the status that belong to it.
func (a *answer) appendTo(dst []byte, h *fasthttp.ResponseHeader) []byte {
	if a.status != 0 {
		h.SetStatusCode(a.status)
		return dst
	}
	h.Set(fasthttp.HeaderXContentTypeOptions, "nosniff")
	begin := len(dst)
	dst = a.appendJSON(dst)
	if a.callback == "" {
		h.SetContentType("application/json")
		return dst
	}
	h.SetContentType("text/javascript; charset=utf-8")
	return bayeux.AppendJSONP(dst[:begin], a.callback, bytes.Clone(dst[begin:]))
}

func (a *answer) appendJSON(dst []byte) []byte {
	begin, replies := len(dst), a.replies
	dst = append(dst, '[')
	if len(replies) == 1 && replies[0].Channel == bayeux.MetaHandshake {
		dst, replies = replies[0].AppendJSON(dst), nil
	}
	for _, m := range a.messages {
		if len(dst) > begin+1 {
			dst = append(dst, ',')
		}
		dst = append(dst, m.json...)
	}
	for i := range replies {
		if len(dst) > begin+1 {
			dst = append(dst, ',')
		}
		dst = replies[i].AppendJSON(dst)
	}
	return append(dst, ']')
}

// largeBody is an answer of more than writeChunk bytes. fasthttp applies the write timeout to the
// whole answer; largeBody applies it to each chunk. Otherwise a slow client with a lot to catch up on
// would be cut off, and the answer's messages lost.
type largeBody struct {
	srv      *Server
	conn     net.Conn
	rest     []byte
	reserved int // bytes reserved in the backlog
}

// Close is called by fasthttp, whatever became of the answer.
func (b *largeBody) Close() error {
	b.srv.backlog.release(b.reserved)
	b.reserved = 0
	return nil
}

// WriteTo writes the answer and then clears the deadline, because a fasthttp server without a write
// timeout would never reset it.
func (b *largeBody) WriteTo(w io.Writer) (n int64, err error) {
	for len(b.rest) > 0 && err == nil {
		chunk := b.rest[:min(len(b.rest), writeChunk)]
		b.conn.SetWriteDeadline(time.Now().Add(b.srv.cfg.WriteTimeout))
		var m int
		m, err = w.Write(chunk)
		n, b.rest = n+int64(m), b.rest[m:]
	}
	if buffered, ok := w.(*bufio.Writer); ok && err == nil {
		err = buffered.Flush()
	}
	b.conn.SetWriteDeadline(time.Time{})
	return n, err
}

// Read exists only to satisfy io.Reader. fasthttp prefers WriteTo.
func (b *largeBody) Read([]byte) (int, error) { return 0, errors.ErrUnsupported }

// renewDeadline sets a write deadline for interim responses such as "100 Continue", and for the
// response to a malformed request. fasthttp sets none for these, and the previous response's deadline
// may have passed.
func (s *Server) renewDeadline(conn net.Conn, state fasthttp.ConnState) {
	if state == fasthttp.StateActive {
		conn.SetWriteDeadline(time.Now().Add(s.cfg.WriteTimeout))
	}
}
