package comet

import (
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/valyala/fasthttp"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/web/endpoint"
	"github.com/halleycomet/halley/internal/web/origins"
)

// Handler serves one request: Bayeux at and below Path, the script Path/halley.js, 404 elsewhere. It retains
// nothing of ctx. It is for fasthttp servers; for net/http, see [Server.ServeHTTP].
func (s *Server) Handler(ctx *fasthttp.RequestCtx) {
	defer func() {
		if fault := recover(); fault != nil {
			s.log.Error("panic in a request", zap.Any("panic", fault), zap.Stack("stack"))
			s.refuse(ctx, RefusedPanic, fasthttp.StatusInternalServerError, "internal error")
		}
	}()
	if !s.takeWhole(ctx) || s.intercept != nil && s.intercept(ctx) {
		return
	}
	if !s.under(ctx.URI()) {
		s.refuse(ctx, RefusedPath, fasthttp.StatusNotFound, "nothing here; the Bayeux endpoint is "+s.cfg.Path)
		return
	}
	s.warnCheck(ctx)
	if s.wantsScript(ctx) {
		serveScript(ctx)
		return
	}
	origin := string(ctx.Request.Header.Peek(fasthttp.HeaderOrigin))
	if !s.origins.Allows(origin, string(ctx.Host())) {
		origins.SetCORSHeaders(&ctx.Response.Header, "")
		s.refuseOrigin(ctx, origin)
		return
	}
	switch {
	case ctx.IsOptions():
		origins.SetPreflightHeaders(&ctx.Response.Header, origin, s.cfg.CORSHeaders, &ctx.Request.Header)
	case ctx.IsPost() && s.cfg.allows(longPolling):
		origins.SetCORSHeaders(&ctx.Response.Header, origin)
		s.poll(ctx, longPolling, "", origin == "")
	case ctx.IsPost():
		origins.SetCORSHeaders(&ctx.Response.Header, origin)
		s.refuse(ctx, RefusedTransport, fasthttp.StatusBadRequest, "long-polling is not allowed here")
	case ctx.IsGet() && isUpgrade(&ctx.Request.Header) && s.cfg.allows(webSocket):
		s.upgrade(ctx, origin == "")
	case ctx.IsGet() && s.cfg.allows(callbackPolling):
		origins.SetCORSHeaders(&ctx.Response.Header, origin)
		s.jsonp(ctx)
	case ctx.IsGet():
		origins.SetCORSHeaders(&ctx.Response.Header, origin)
		s.refuse(ctx, RefusedTransport, fasthttp.StatusBadRequest, "this transport is not allowed here")
	default:
		ctx.Response.Header.Set(fasthttp.HeaderAllow, "GET, POST, OPTIONS")
		s.refuse(ctx, RefusedMethod, fasthttp.StatusMethodNotAllowed, "use POST, or GET for JSONP and WebSocket")
	}
}

// refuseOrigin answers a request from a page that may not use this comet.
func (s *Server) refuseOrigin(ctx *fasthttp.RequestCtx, origin string) {
	if suppressed, ok := s.originWarnings.Allow(time.Now()); ok {
		s.log.Warn("origin refused", zap.String("origin", truncate(origin)), zap.String("host", truncate(string(ctx.Host()))), zap.Int("suppressed", suppressed))
	}
	s.refuse(ctx, RefusedOrigin, fasthttp.StatusForbidden, "this origin is not allowed; see the server's setting origins")
}

// under reports whether a request is for the Bayeux endpoint. No path of the API is, even without an API and with the
// Path /: a program may have mounted the server there without its login.
func (s *Server) under(uri *fasthttp.URI) bool {
	path := uri.PathOriginal()
	if len(path) == 0 || path[0] != '/' {
		path = append([]byte{'/'}, path...) // a router has stripped the slash with a prefix
	}
	return endpoint.Contains(s.cfg.Path, path) && !endpoint.HasDotDot(path) && !s.belongsToAPI(path)
}

// belongsToAPI reports whether a path is the API's, unless Path was put there.
func (s *Server) belongsToAPI(path []byte) bool {
	return endpoint.Contains(endpoint.APIPath, path) && !endpoint.Contains(endpoint.APIPath, []byte(s.cfg.Path))
}

// jsonp serves callback-polling. As in CometD there is no default callback.
func (s *Server) jsonp(ctx *fasthttp.RequestCtx) {
	args := ctx.QueryArgs()
	callback := string(args.Peek(s.cfg.CallbackParameter))
	switch {
	case callback == "":
		s.refuse(ctx, RefusedTransport, fasthttp.StatusBadRequest, "a GET needs "+s.cfg.CallbackParameter+"=callback&message=[…] or a WebSocket upgrade")
	case !s.origins.AllowsJSONP(&ctx.Request.Header):
		s.refuseOrigin(ctx, origins.OfURL(string(ctx.Referer())))
	case len(callback) > s.cfg.CallbackParameterMaxLength, !bayeux.ValidCallback(callback):
		s.refuse(ctx, RefusedCallback, fasthttp.StatusBadRequest, "the callback is not a plain name")
	default:
		ctx.Response.Header.Set(fasthttp.HeaderCacheControl, "no-store")
		s.poll(ctx, callbackPolling, callback, false)
	}
}

// messages parses a request's messages. A POST carries them in its body, whatever the content type, or
// in the "message" fields of a form. A GET carries them in "message" parameters. Multiple values are
// read in order.
func (s *Server) messages(ctx *fasthttp.RequestCtx, t transport) ([]bayeux.Message, error) {
	var texts [][]byte
	if t == longPolling {
		texts = bayeux.Texts(string(ctx.Request.Header.ContentType()), ctx.PostBody())
	} else {
		texts = ctx.QueryArgs().PeekMulti("message")
	}
	size := 0
	for _, text := range texts {
		if size += len(text); size > s.cfg.MaxMessageSize {
			return nil, fasthttp.ErrBodyTooLarge
		}
	}
	return bayeux.ParseAll(texts)
}

// refuse answers an invalid Bayeux request in plain text.
func (s *Server) refuse(ctx *fasthttp.RequestCtx, why Refusal, status int, text string) {
	s.refused(why, zap.ByteString("path", endpoint.WithoutParameters(ctx.Path())), zap.Stringer("remote", ctx.RemoteAddr()))
	ctx.Response.ResetBody()
	ctx.Response.SetStatusCode(status)
	ctx.Response.Header.Set(fasthttp.HeaderXContentTypeOptions, "nosniff")
	ctx.SetContentType("text/plain; charset=utf-8")
	ctx.SetBodyString(text + "\n")
}

// refuseError answers a request whose messages could not be read.
func (s *Server) refuseError(ctx *fasthttp.RequestCtx, err error) {
	switch why := refusalOf(err); why {
	case RefusedTooLarge:
		s.refuse(ctx, why, fasthttp.StatusRequestEntityTooLarge, "the request is too large")
	default:
		s.refuse(ctx, why, fasthttp.StatusBadRequest, err.Error())
	}
}

func refusalOf(err error) Refusal {
	switch {
	case errors.Is(err, fasthttp.ErrBodyTooLarge):
		return RefusedTooLarge
	case errors.Is(err, bayeux.ErrTooDeep):
		return RefusedDepth
	case errors.Is(err, bayeux.ErrSyntax):
		return RefusedJSON
	}
	return RefusedShape
}

// badRequest answers what the HTTP server could not read as a request.
func (s *Server) badRequest(ctx *fasthttp.RequestCtx, err error) {
	s.renewDeadline(ctx.Conn(), fasthttp.StateActive)
	var header *fasthttp.ErrSmallBuffer
	var limited *http.MaxBytesError
	var network net.Error
	switch {
	case errors.Is(err, fasthttp.ErrBodyTooLarge), errors.As(err, &limited):
		s.refuse(ctx, RefusedTooLarge, fasthttp.StatusRequestEntityTooLarge, "the request is too large")
	case errors.As(err, &header):
		s.refuse(ctx, RefusedHeader, fasthttp.StatusRequestHeaderFieldsTooLarge, "the request header is too large")
	case errors.As(err, &network) && network.Timeout():
		s.refuse(ctx, RefusedSlow, fasthttp.StatusRequestTimeout, "the request did not arrive in time")
	default:
		s.refuse(ctx, RefusedHTTP, fasthttp.StatusBadRequest, "this is not HTTP")
	}
}
