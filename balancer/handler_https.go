package balancer

import (
	"bytes"
	"strconv"
	"time"

	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/valyala/fasthttp"
)

// redirectToHTTPS redirects a plain HTTP request to https, if so configured, and reports whether it answered the
// request. Requests that a trusted proxy received over https are not redirected.
func (b *Balancer) redirectToHTTPS(ctx *fasthttp.RequestCtx) bool {
	conf := b.settingsFor(ctx.Conn())
	if !conf.mayRedirect(ctx.IsTLS()) {
		return false
	}
	h := &ctx.Request.Header
	if conf.proxies.IsTrusted(ipOf(ctx.RemoteAddr())) && headers.ForwardedScheme(h) == "https" {
		return false
	}
	path, host := headers.Target(h)
	to, ok := appendLocation(nil, host, path, conf.TLS.RedirectPort)
	if !ok {
		b.refuseRequest(ctx, reasonMalformed, fasthttp.StatusBadRequest, "invalid host name\n")
	} else {
		b.refuseRequest(ctx, reasonPlainHTTP, fasthttp.StatusPermanentRedirect, "use https\n")
		ctx.Response.Header.SetBytesV(fasthttp.HeaderLocation, to)
	}
	ctx.SetConnectionClose()
	return true
}

// appendLocation appends the request's https URL. It returns false if the host is not safe to echo.
func appendLocation(dst, host, path []byte, port int) ([]byte, bool) {
	var name []byte
	if end := bytes.LastIndexByte(host, ']'); bytes.HasPrefix(host, []byte("[")) && end > 0 {
		name = host[:end+1]
	} else {
		name, _, _ = bytes.Cut(host, []byte{':'})
	}
	if len(name) == 0 || len(bytes.Trim(name, hostChars)) > 0 {
		return dst, false
	}
	dst = append(append(dst, "https://"...), name...)
	if port != 443 {
		dst = strconv.AppendInt(append(dst, ':'), int64(port), 10)
	}
	if len(path) == 0 || path[0] != '/' {
		return append(dst, '/'), true // OPTIONS *
	}
	return append(dst, path...), true
}

const hostChars = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._[]:"

// addHSTS adds the HSTS header if it is configured and the comet has not set one.
func (b *Balancer) addHSTS(ctx *fasthttp.RequestCtx) {
	h := &ctx.Response.Header
	if hsts := b.strictTransport(ctx.IsTLS()); hsts != "" && len(h.Peek(fasthttp.HeaderStrictTransportSecurity)) == 0 {
		h.Set(fasthttp.HeaderStrictTransportSecurity, hsts)
	}
}

// strictTransport returns the value of the HSTS header (RFC 6797) for a connection, or "" if that gets none.
func (b *Balancer) strictTransport(isTLS bool) string {
	maxAge := b.conf().TLS.HSTS
	if maxAge == 0 || !isTLS {
		return ""
	}
	return "max-age=" + strconv.FormatInt(int64(maxAge/time.Second), 10)
}

// mayRedirect reports whether redirectToHTTPS may act on the requests of a connection.
func (c *Config) mayRedirect(isTLS bool) bool { return c.TLS.RedirectPort != 0 && !isTLS }
