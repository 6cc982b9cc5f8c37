package balancer

import (
	"sync"
	"time"

	"github.com/halleycomet/halley/balancer/internal/room"
	"github.com/halleycomet/halley/internal/web/framing"
)

// An event loop waits a moment for the rest of an upload, and then forwards it from the same buffer. The handler streams an upload that
// is slower or longer, or for which there is no room.
const (
	// maxLoopBody leaves space for the longest head, and for more, so that a request behind the upload is noticed.
	maxLoopBody = room.LoanSize - framing.MaxHead - 1<<10
	collectTime = 250 * time.Millisecond
	// maxCopiedRequest is the longest request that a Bayeux client can keep on the fast path.
	maxCopiedRequest = framing.MaxHead + maxFastBody
)

// uploadBuffer is what requests are read into. An upload that fills it moves to a buffer that it borrows from the total for bodies.
type uploadBuffer [room.SmallBody]byte

var uploadBuffers = sync.Pool{New: func() any { return new(uploadBuffer) }}

func isUploadBuffer(b []byte) bool { return cap(b) == len(uploadBuffer{}) || isBorrowed(b) }

func isBorrowed(b []byte) bool { return cap(b) == room.LoanSize }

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
	if cap(request) == len(uploadBuffer{}) {
		uploadBuffers.Put((*uploadBuffer)(request[:cap(request)]))
	}
}

// endLoan gives back the request's buffer if that is borrowed.
func (c *fastConn) endLoan() {
	if isBorrowed(c.request) {
		c.loop.b.bodies.total.GiveBack(c.request)
		c.request = nil
	}
}

// UploadBody implements upstream.Uploader.
func (c *fastConn) UploadBody() []byte { return c.request[len(c.request)-c.bodyLen:] }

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
	if isFull := len(data) == cap(data); !isFull {
		c.keepRequest(data)
	} else if larger := l.b.bodies.total.Borrow(); larger != nil {
		former := c.request
		c.request = append(larger, data...)
		freeRequest(former)
	} else {
		c.handOver(exitLarge, data)
	}
}
