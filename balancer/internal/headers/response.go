package headers

import (
	"bufio"
	"bytes"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/web/framing"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// SetResponse parses head into the header of the client's response.
func SetResponse(ctx *fasthttp.RequestCtx, head []byte) error {
	KeepNamesOf(ctx, head)
	h := &ctx.Response.Header
	err := h.Read(bufio.NewReaderSize(bytes.NewReader(head), len(head)))
	h.ResetConnectionClose() // set by Read if the body ends when the comet closes its connection
	return err
}

// SetResponseID tells the client the id of its request, in a response that the balancer gives itself.
func (r *Request) SetResponseID(ctx *fasthttp.RequestCtx) {
	if r.IDHeader != "" {
		KeepNames(ctx, r.IDHeader)
		ctx.Response.Header.SetBytesV(r.IDHeader, r.ID.Bytes())
	}
}

// ResetResponse starts an answer afresh.
func ResetResponse(ctx *fasthttp.RequestCtx) {
	ctx.Response.Reset()
	ctx.RemoveUserValue(spellingKey{})
}

// barrierLine offers the barrier in the upgrade of a WebSocket that the balancer can keep open, and accepts it in the response.
const barrierLine = movewire.Header + ": " + movewire.Barrier + "\r\n"

// CutBarrier removes the line with which a comet accepts the barrier from the head of a response. It modifies head.
func CutBarrier(head []byte) (rest []byte, isAccepted bool) {
	at := 0
	for line := range bytes.Lines(head) {
		if bytes.EqualFold(line, []byte(barrierLine)) {
			return append(head[:at], head[at+len(line):]...), true
		}
		at += len(line)
	}
	return head, false
}

// MayBeTrailer reports whether a field may be passed on behind a body. Those for framing, routing and authentication may not
// (RFC 9110, 6.5.1), and fasthttp has the list of them.
func MayBeTrailer(name []byte) bool {
	var h fasthttp.ResponseHeader
	return !framing.IsHopByHop(name) && h.AddTrailerBytes(name) == nil
}
