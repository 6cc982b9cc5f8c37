package headers

import (
	"bufio"
	"bytes"

	"github.com/valyala/fasthttp"
)

// SetResponse parses head into the header of the client's response.
func SetResponse(ctx *fasthttp.RequestCtx, head []byte) error {
	KeepNamesOf(ctx, head)
	h := &ctx.Response.Header
	err := h.Read(bufio.NewReaderSize(bytes.NewReader(head), len(head)))
	h.ResetConnectionClose() // set by Read if the body ends when the comet closes its connection
	return err
}

// SetResponseID tells the client the id of its request.
func (r *Request) SetResponseID(ctx *fasthttp.RequestCtx) {
	if h := &ctx.Response.Header; r.IDHeader != "" {
		KeepNames(ctx, r.IDHeader)
		h.Del(r.IDHeader) // the comet may have answered with one, or several
		h.SetBytesV(r.IDHeader, r.ID.Bytes())
	}
}

// ResetResponse starts an answer afresh.
func ResetResponse(ctx *fasthttp.RequestCtx) {
	ctx.Response.Reset()
	ctx.RemoveUserValue(spellingKey{})
}
