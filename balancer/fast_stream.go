package balancer

import (
	"errors"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/balancer/internal/upstream"
)

// An event loop relays an application's response in parts if it is long, or if its chunks are still coming. Meanwhile the client's
// connection is in the state clientWriting, and the server is read only when the client has taken all that came before.

func (c *fastConn) isStreaming() bool { return c.app != nil && c.app.stream != nil }

// AcceptsStream implements upstream.StreamHandler. A Bayeux response is inspected, which is left to the handler.
func (c *fastConn) AcceptsStream(a upstream.Answer, head []byte) bool {
	return c.app != nil && c.AcceptsAnswer(a, head)
}

// OnStream implements upstream.StreamHandler.
func (c *fastConn) OnStream(a upstream.Answer, head []byte, first upstream.Part) {
	c.app.counted.add(1) // until endStream
	c.app.stream = new(c.beginAnswer(a))
	c.app.unsent.client = &c.sock
	if c.writePart(first.WithHead(c.editAnswer(a, head), &c.loop.out)) {
		c.relayRest()
	}
}

// OnPartReady implements upstream.StreamHandler.
func (c *fastConn) OnPartReady() { c.writeAnswer() }

// relayRest is called when the client has taken all of a response so far.
func (c *fastConn) relayRest() {
	for c.isStreaming() {
		switch part, err := c.cometConn.ReadPart(); {
		case errors.Is(err, eventloop.ErrAgain):
			c.sock.ClearTimeout()
			return
		case err != nil:
			c.close()
			return
		case !c.writePart(part):
			return
		}
	}
	c.becomeIdle()
}

// writePart is write for a part of a stream.
func (c *fastConn) writePart(part upstream.Part) bool {
	c.app.stream.bytesOut += int64(part.Content)
	c.app.unsent.set(unsentInLoop(c.app.stream.bytesOut))
	if part.Content > 0 {
		c.comet.Current().NoteResponse()
	}
	if part.IsLast {
		c.cometConn = nil
	}
	if part.IsLast || part.IsCut {
		c.closeAfterWrite = c.closeAfterWrite || part.IsCut
		c.endStream()
	}
	return c.write(part.Bytes)
}

// endStream records a stream. That is cut if it still has its server's connection.
func (c *fastConn) endStream() {
	r := c.app.stream
	c.app.stream = nil
	c.app.unsent.lift()
	if w := c.cometConn; w != nil {
		c.cometConn, w.Client = nil, nil
		r.truncated = true
		w.Close()
	}
	c.app.counted.add(-1)
	c.endAnswer(r)
}
