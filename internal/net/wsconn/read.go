package wsconn

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/halleycomet/halley/internal/net/wsframe"
)

const (
	// controlTimeout limits the writing of the pongs and close frames that Read sends.
	controlTimeout = time.Second
	// maxRead is the most that is read into a borrowed buffer at once, in bytes.
	maxRead = 128 << 10
)

// CloseError means that the peer has ended the WebSocket. Code is [wsframe.Abnormal] if it sent no close
// frame.
type CloseError struct{ Code wsframe.Code }

func (e *CloseError) Error() string { return fmt.Sprintf("closed with %d", e.Code) }

// SetReadDeadline sets the time at which Read fails.
func (c *Conn) SetReadDeadline(t time.Time) error { return c.conn.SetReadDeadline(t) }

// Read waits for the next text or binary message and gives it to use, which must not keep the payload.
// Meanwhile it answers pings and close frames.
//
// Errors are final. They are a [*CloseError], the connection's own, or [wsframe.ErrTooLarge] or
// [wsframe.ErrProtocol], which the peer is told in a close frame.
func (c *Conn) Read(use func(op byte, payload []byte)) error {
	for delivered := false; !delivered && c.readErr == nil; {
		// An idle connection waits here, with a shallow stack and nothing borrowed.
		_, err := c.in.Peek(1)
		if err == nil {
			delivered, err = c.decodeNext(use)
		}
		if err != nil {
			c.failRead(err)
		}
	}
	return c.readErr
}

// decodeNext consumes input, at most to the end of the next message or control frame.
func (c *Conn) decodeNext(use func(byte, []byte)) (delivered bool, err error) {
	var m wsframe.Message
	buffered, _ := c.in.Peek(c.in.Buffered()) // neither this nor Discard fails for what is buffered
	if n := c.knownFrameBytes(buffered); n > len(buffered) {
		frame := buffers.Get().(*[]byte)
		defer releaseBuffer(frame)
		*frame = slices.Grow(*frame, n)[:n]
		if _, err = io.ReadFull(c.in, *frame); err == nil {
			m, _, err = c.decoder.Next(*frame)
		}
	} else {
		var rest []byte
		m, rest, err = c.decoder.Next(buffered)
		_, _ = c.in.Discard(len(buffered) - len(rest))
	}
	if err != nil {
		return false, err
	}
	return c.handleMessage(m, use)
}

// knownFrameBytes returns how many of the next bytes are known to belong to one frame, up to maxRead. Reading them
// at once saves system calls, and the decoder allocates nothing for a frame that it gets whole.
func (c *Conn) knownFrameBytes(buffered []byte) int {
	if !c.isClient {
		return 0 // a server spends no memory on what a stranger has merely announced
	}
	if !c.decoder.AtMessageBoundary() {
		return min(c.decoder.Missing(), maxRead)
	}
	h, size := wsframe.ParseHeader(buffered)
	if h.First != wsframe.Fin|wsframe.OpText || h.Size > uint64(c.decoder.Limit) {
		return 0 // the decoder judges the header first
	}
	return size + int(min(h.Size, uint64(maxRead-size)))
}

// handleMessage delivers a message or answers a control frame. If an answer cannot be written, reading goes on:
// what has arrived is still valid.
func (c *Conn) handleMessage(m wsframe.Message, use func(byte, []byte)) (delivered bool, err error) {
	switch m.Op {
	case wsframe.OpText, wsframe.OpBinary:
		use(m.Op, m.Payload)
		return true, nil
	case wsframe.OpPing:
		_ = c.Write(wsframe.OpPong, m.Payload, time.Now().Add(controlTimeout))
	case wsframe.OpClose:
		code := wsframe.CodeOf(m.Payload)
		c.tryClose(code)
		return false, &CloseError{Code: code}
	}
	return false, nil
}

// failRead ends reading, and tells the peer if it is at fault.
func (c *Conn) failRead(err error) {
	switch {
	case errors.Is(err, wsframe.ErrTooLarge):
		c.tryClose(wsframe.TooLarge)
	case errors.Is(err, wsframe.ErrProtocol):
		c.tryClose(wsframe.ProtocolError)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		err = &CloseError{Code: wsframe.Abnormal}
	}
	c.decoder.Reset()
	c.readErr = err
}

// tryClose sends a close frame, unless one has been sent or the peer is gone.
func (c *Conn) tryClose(code wsframe.Code) {
	_ = c.WriteClose(code, "", time.Now().Add(controlTimeout))
}
