package balancer

import (
	"bytes"
	"net"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/balancer/internal/upstream"
)

// hijackTimeout is how soon fasthttp must hand over a hijacked connection. It never hands over one that breaks at that moment.
const hijackTimeout = 10 * time.Second

// takeOverConn ends an upgrade without a response of the frontend. When that has let go of the connection, either start is
// called with the bytes that the client has sent after its request, or abandon.
func takeOverConn(ctx *fasthttp.RequestCtx, start func(early []byte), abandon func()) {
	if c := clientConnOf(ctx.Conn()); c != nil {
		// A hijack would cost a goroutine and a timer, and fasthttp would never reuse its reader of 16 KiB.
		if early, isKnown := c.handoff.bytesAfter(&ctx.Request.Header); isKnown {
			c.handoff.takeOver = func() {
				c.tcpConn.SetDeadline(time.Time{})
				start(early)
			}
			returnWithoutAnswer(ctx)
			return
		}
	}
	timer := time.AfterFunc(hijackTimeout, abandon)
	ctx.HijackSetNoResponse(true)
	ctx.Hijack(func(conn net.Conn) {
		if timer.Stop() {
			start(readBuffered(conn))
		}
	})
}

// bytesAfter returns what has been read beyond the head of a request. That is known if only the fast path has read from the connection.
func (h *handoff) bytesAfter(head *fasthttp.RequestHeader) (early []byte, isKnown bool) {
	if h == nil || h.rawRequest == nil {
		return nil, false
	}
	_, afterRequestLine, _ := bytes.Cut(h.rawRequest, []byte{'\n'})
	return bytes.CutPrefix(afterRequestLine, head.RawHeaders())
}

// unwrapHijacked returns the connection underlying a hijacked one. fasthttp's wrapper holds the request reader,
// whose buffer would otherwise live as long as the tunnel.
func unwrapHijacked(conn net.Conn) net.Conn {
	if h, ok := conn.(interface{ UnsafeConn() net.Conn }); ok {
		return h.UnsafeConn()
	}
	return conn
}

// readBuffered returns the bytes that the wrapper of a hijacked connection has read beyond the request. A
// deadline in the past prevents new reads from the socket.
func readBuffered(conn net.Conn) []byte {
	raw := unwrapHijacked(conn)
	if raw == conn || raw.SetReadDeadline(upstream.PastDeadline) != nil {
		return nil
	}
	defer raw.SetReadDeadline(time.Time{})
	var all []byte
	buf := make([]byte, 512)
	for {
		n, err := conn.Read(buf)
		all = append(all, buf[:n]...)
		if err != nil {
			return all
		}
	}
}
