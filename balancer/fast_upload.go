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
	// maxCopiedRequest is the longest request that a Bayeux client can keep on the fast path.
	maxCopiedRequest = framing.MaxHead + maxFastBody
)

// uploadBuffer has room for the longest upload with the longest head, and for more, so that a request behind it is noticed.
type uploadBuffer [framing.MaxHead + maxLoopBody + 1<<10]byte

var uploadBuffers = sync.Pool{New: func() any { return new(uploadBuffer) }}

func isUploadBuffer(b []byte) bool { return cap(b) == len(uploadBuffer{}) }

// readSpace returns a buffer that begins with what has come of the request.
func (c *fastConn) readSpace() []byte {
	if isUploadBuffer(c.request) {
		return c.request[:cap(c.request)]
	}
	if c.loop.spare == nil {
		c.loop.spare = uploadBuffers.Get().(*uploadBuffer)
	}
	copy(c.loop.spare[:], c.request)
	return c.loop.spare[:]
}

// keepRequest makes the bytes in the readSpace the connection's own. An upload takes the whole buffer, and any other request a copy.
func (c *fastConn) keepRequest(data []byte) {
	switch {
	case isUploadBuffer(c.request):
		c.request = data
	case len(data) > maxCopiedRequest, c.loop.hasUpload:
		c.request, c.loop.spare = data, nil
	default:
		c.request = append(c.request[:0], data...)
	}
}

// freeRequest lets other requests use the buffer of one that is over.
func freeRequest(request []byte) {
	if isUploadBuffer(request) {
		uploadBuffers.Put((*uploadBuffer)(request[:cap(request)]))
	}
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
