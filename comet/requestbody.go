package comet

import (
	"fmt"
	"io"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/web/framing"
)

// takeWhole ensures that no part of a request is left to be parsed as the next request, however the
// enclosing server is configured. Otherwise a proxy would pass the extra response to another client.
// If in doubt, takeWhole marks the connection to be closed. It returns false if it refused the
// request.
func (s *Server) takeWhole(ctx *fasthttp.RequestCtx) bool {
	h := &ctx.Request.Header
	head := framing.Inspect(h.RawHeaders())
	if head.Ambiguity != "" {
		ctx.SetConnectionClose()
		s.refuse(ctx, RefusedHTTP, fasthttp.StatusBadRequest, strings.TrimSuffix(head.Ambiguity, "\n"))
		return false
	}
	if err := s.takeBody(ctx); err != nil {
		ctx.SetConnectionClose()
		s.badRequest(ctx, err)
		return false
	}
	if s.ownsConn(ctx) {
		// Check only on our own server: in another, middleware may have added headers.
		if head.Chunked && framing.HasTrailers(h) {
			ctx.SetConnectionClose()
		}
	} else if framing.IsForm(h) {
		ctx.SetConnectionClose() // the server may have stopped reading at the form's last boundary
	}
	return true
}

// takeBody reads a body that the server passes on as it comes (StreamRequestBody).
func (s *Server) takeBody(ctx *fasthttp.RequestCtx) error {
	stream := ctx.RequestBodyStream()
	if stream == nil {
		return nil
	}
	length := ctx.Request.Header.ContentLength()
	if length > s.maxBody() {
		return fasthttp.ErrBodyTooLarge
	}
	body, err := io.ReadAll(io.LimitReader(stream, int64(s.maxBody())+1))
	switch {
	case err != nil:
		return fmt.Errorf("read request body: %w", err)
	case len(body) > s.maxBody():
		return fasthttp.ErrBodyTooLarge
	case len(body) < length:
		return io.ErrUnexpectedEOF
	}
	ctx.Request.SetBodyRaw(body)
	return nil
}

// maxBody is twice MaxMessageSize, which is enforced later. A slightly oversized body is read in full,
// so that its sender sees the 413 with its CORS headers. With a much larger body, the connection may
// close before the sender sees the response.
func (s *Server) maxBody() int { return timesCapped(s.cfg.MaxMessageSize, 2) }
