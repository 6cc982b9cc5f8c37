package balancer

import (
	"sync"
	"time"

	"github.com/halleycomet/halley/internal/web/framing"
)

// An event loop waits a moment for the rest of a short upload, and then forwards it like any other request. A slower or longer one
// is streamed by the handler.
const (
	maxLoopBody = 47 << 10
	collectTime = 250 * time.Millisecond
)

// uploadBuffer has room for the longest upload with the longest head, and for more, so that a request behind it is noticed.
type uploadBuffer [framing.MaxHead + maxLoopBody + 1<<10]byte

var uploadBuffers = sync.Pool{New: func() any { return new(uploadBuffer) }}

func isUploadBuffer(b []byte) bool { return cap(b) == len(uploadBuffer{}) }

// keepRequest makes the request that the loop has just parsed the connection's own.
func (c *fastConn) keepRequest(data []byte) {
	switch {
	case isUploadBuffer(c.request): // It has been read into that buffer.
		c.request = data
	case c.loop.hasUpload:
		c.request = append(uploadBuffers.Get().(*uploadBuffer)[:0], data...)
	default:
		c.request = append(c.request[:0], data...)
	}
}

// readSpace returns a buffer that begins with what has come of the request.
func (c *fastConn) readSpace() []byte {
	if isUploadBuffer(c.request) {
		return c.request[:cap(c.request)]
	}
	p := c.loop.events.Scratch()
	copy(p, c.request)
	return p
}

// awaitRest keeps the beginning of a request, and limits the wait for the rest.
func (c *fastConn) awaitRest(data []byte, readTimeout time.Duration) {
	l := c.loop
	switch beginsUpload := l.hasUpload && !isUploadBuffer(c.request); {
	case beginsUpload:
		l.events.Timeouts(collectTime).Set(&c.sock)
	case c.state == clientIdle:
		l.events.Timeouts(readTimeout).Set(&c.sock)
	}
	c.state = clientReading
	c.keepRequest(data)
}
