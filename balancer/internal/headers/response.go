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
