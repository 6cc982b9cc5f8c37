package comet

import (
	"context"
	"io"
	"math"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/web/framing"
)

// ServeHTTP serves one request of a net/http server, over any transport. It answers as [Server.Handler] does. Call
// [Server.Run] yourself, and mount the server at [Config.Path] and below it:
//
//	mux.Handle("/cometd", server)
//	mux.Handle("/cometd/", server)
//
// Behind [http.StripPrefix], Path may be the path with or without the prefix. Behind a balancer, also set
// [ConnContext].
//
// The http.Server's WriteTimeout does not apply to held connects and WebSockets; [Config.WriteTimeout] does. For that,
// middleware that wraps the ResponseWriter must give it an Unwrap method (see [http.ResponseController]). Without one,
// WebSockets are refused unless the wrapper can Hijack, and a connect is held for at most half of the WriteTimeout. It
// is also held for at most half of the time that the request's context has left. The http.Server's other limits apply
// in place of [Config.ReadTimeout] and [Config.IdleTimeout].
//
// [http.Server.Shutdown] waits for held connects and leaves WebSockets open. So end Run's context first, or in a
// function passed to [http.Server.RegisterOnShutdown], and wait for Run to return.
//
// A held connect keeps net/http's goroutines and buffers: about 31 KB with its session, against 3.8 KB with
// [Server.Serve]. An idle WebSocket needs about 3 KB with either. These figures are for Linux without TLS. With TLS, or
// a listener that wraps its connections, each WebSocket also keeps a goroutine.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.handlers.Enter() {
		defer s.handlers.Exit()
	}
	c := newHTTPConn(w, r)
	ctx := new(fasthttp.RequestCtx)
	ctx.Init2(c, debugLog{s.log}, true)
	if len(r.RequestURI) > framing.MaxProxiedHead {
		// As in the comet's own server. The work of resolving a path grows with the square of its length.
		s.refuseRequest(ctx, refusedHeader, fasthttp.StatusRequestHeaderFieldsTooLarge, "the request header is too large")
	} else {
		s.copyRequest(&ctx.Request, r)
		s.Handler(ctx)
	}
	if c.upgraded != nil && s.hijackWebSocket(ctx, c) {
		return
	}
	defer ctx.Response.ResetBody() // frees a large body, even if middleware panics
	c.SetWriteDeadline(time.Now().Add(s.cfg.WriteTimeout))
	c.copyHeader(&ctx.Response)
	// A client that does not take its answer is treated as by fasthttp: its session stays.
	if ctx.Response.BodyWriteTo(w) == nil {
		c.SetWriteDeadline(time.Now().Add(s.cfg.WriteTimeout))
		_ = c.control.Flush() // before Run returns; if the writer cannot, net/http does it
	}
}

// ConnContext is for the field of that name in an [http.Server] behind a balancer. It lets [Server.ServeHTTP] see that
// a client has reset its connection. Without it, a program that resumes after a pause may publish a message that its
// client has given up on, and so after the client's later ones.
func ConnContext(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, conn)
}

type connKey struct{}

// httpConn is what Handler gets as the connection of a request from net/http. It has everything in which the two
// servers differ. Nothing is read from it or written to it.
type httpConn struct {
	net.Conn // from ConnContext, or nil

	writer  http.ResponseWriter
	control *http.ResponseController
	request *http.Request
	remote  net.Addr
	maxHold time.Duration // an answer that took longer might be discarded, and its messages with it

	upgraded func(net.Conn) // set by Handler if it accepts a WebSocket
}

// httpConnOf returns nil for a request of a fasthttp server.
func httpConnOf(ctx *fasthttp.RequestCtx) *httpConn {
	c, _ := ctx.Conn().(*httpConn)
	return c
}

// newHTTPConn also lifts the server's write deadline, which counts from the start of the request.
func newHTTPConn(w http.ResponseWriter, r *http.Request) *httpConn {
	c := &httpConn{writer: w, control: http.NewResponseController(w), request: r, remote: parseRemote(r.RemoteAddr), maxHold: math.MaxInt64}
	c.Conn, _ = r.Context().Value(connKey{}).(net.Conn)
	if deadline, ok := r.Context().Deadline(); ok {
		c.maxHold = max(0, time.Until(deadline)/2)
	}
	httpServer, _ := r.Context().Value(http.ServerContextKey).(*http.Server)
	if httpServer != nil && httpServer.WriteTimeout > 0 && c.SetWriteDeadline(time.Time{}) != nil {
		c.maxHold = min(c.maxHold, httpServer.WriteTimeout/2)
	}
	return c
}

// NetConn is where netpoll.WasReset finds the socket.
func (c *httpConn) NetConn() net.Conn { return c.Conn }

// RemoteAddr is the request's, which middleware may have replaced with the client's behind a proxy.
func (c *httpConn) RemoteAddr() net.Addr { return c.remote }

// SetWriteDeadline applies to this answer only, even if HTTP/2 has others on the connection.
func (c *httpConn) SetWriteDeadline(t time.Time) error { return c.control.SetWriteDeadline(t) }

// parseRemote reads an IP address with or without a port. Anything else is taken for the name of a Unix socket.
func parseRemote(text string) net.Addr {
	if addr, err := netip.ParseAddrPort(text); err == nil {
		return net.TCPAddrFromAddrPort(addr)
	}
	if ip, err := netip.ParseAddr(text); err == nil {
		return net.TCPAddrFromAddrPort(netip.AddrPortFrom(ip, 0))
	}
	return &net.UnixAddr{Net: "unix", Name: text}
}

// copyRequest leaves the body to Handler, which reads it within its limit.
func (s *Server) copyRequest(to *fasthttp.Request, r *http.Request) {
	uri := to.URI()
	uri.SetHost(r.Host)
	uri.SetQueryString(r.URL.RawQuery)
	uri.SetPath(r.URL.EscapedPath())
	if sent, err := url.ParseRequestURI(r.RequestURI); err == nil && (!s.isBayeuxPath(uri) || s.belongsToAPI([]byte(sent.EscapedPath()))) {
		uri.SetPath(sent.EscapedPath()) // a router may have stripped a prefix
	}
	for name, values := range r.Header {
		if name == fasthttp.HeaderConnection {
			values = []string{strings.Join(values, ", ")} // fasthttp would keep only the last
		}
		for _, value := range values {
			to.Header.Add(name, value)
		}
	}
	to.Header.SetMethod(r.Method)
	to.Header.SetHost(r.Host)
	if r.Body != nil {
		// No length, since middleware may decompress the body; and no Close, which would read the rest.
		to.SetBodyStream(struct{ io.Reader }{r.Body}, -1)
	}
}

// copyHeader writes the status and the headers. They replace those of middleware, because browsers reject
// a CORS header that comes twice.
func (c *httpConn) copyHeader(from *fasthttp.Response) {
	h := c.writer.Header()
	for key, value := range from.Header.All() {
		switch name := string(key); {
		case name == fasthttp.HeaderVary, name == fasthttp.HeaderSetCookie:
			h.Add(name, string(value))
		case name == fasthttp.HeaderConnection && c.request.ProtoMajor > 1:
			// It would end a connection that the browser's other requests share.
		default:
			h[name] = []string{string(value)}
		}
	}
	if !from.IsBodyStream() {
		h.Set(fasthttp.HeaderContentLength, strconv.Itoa(len(from.Body())))
	}
	c.writer.WriteHeader(from.StatusCode())
}

// hijackWebSocket takes the connection of an accepted WebSocket from net/http, and hands it to a socket. If the
// ResponseWriter does not allow that, it puts a refusal into ctx and returns false.
func (s *Server) hijackWebSocket(ctx *fasthttp.RequestCtx, c *httpConn) bool {
	conn, buffers, err := c.control.Hijack()
	if err != nil {
		ctx.Response.Reset()
		s.refuseRequest(ctx, refusedTransport, fasthttp.StatusNotImplemented, "no WebSocket here: the server's ResponseWriter cannot be hijacked")
		return false
	}
	for name, values := range c.writer.Header() {
		for _, value := range values {
			ctx.Response.Header.Add(name, value)
		}
	}
	conn.SetWriteDeadline(time.Now().Add(s.cfg.WriteTimeout))
	if _, err := conn.Write(ctx.Response.Header.Header()); err != nil {
		conn.Close()
		return true
	}
	conn.SetDeadline(time.Time{})
	c.upgraded(hijackedConn{conn, io.LimitReader(buffers, int64(buffers.Reader.Buffered()))})
	return true
}

// hijackedConn looks to serveSocket like a connection that fasthttp has hijacked.
type hijackedConn struct {
	net.Conn
	ahead io.Reader
}

// Read returns only what net/http has read beyond the upgrade.
func (c hijackedConn) Read(p []byte) (int, error) { return c.ahead.Read(p) }

// UnsafeConn returns the connection itself.
func (c hijackedConn) UnsafeConn() net.Conn { return c.Conn }
