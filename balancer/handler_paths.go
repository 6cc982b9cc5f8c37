package balancer

import (
	"bytes"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

// A server may have several Bayeux endpoints, which share its cookies, its failover and its drains. Only failures of the
// first count: a verdict moves a browser's cookie, and would thus cost it the sessions at the endpoints that work.

// firstPath returns the endpoint for the balancer's own requests. Path must have been normalized.
func (c *Config) firstPath() string {
	first, _, _ := strings.Cut(c.Path, ",")
	return first
}

// endpointOf returns the index of the longest path that covers a request, or -1.
func (c *configSnapshot) endpointOf(h *fasthttp.RequestHeader) int {
	found := -1
	for i, path := range c.paths {
		isLonger := found < 0 || len(path) > len(c.paths[found])
		if isLonger && isUnderPath(h, path) {
			found = i
		}
	}
	return found
}

// isUnderPath tells whether a request is for a path or anything below it.
func isUnderPath(h *fasthttp.RequestHeader, prefix string) bool {
	path, _ := headers.Target(h)
	path, _, _ = bytes.Cut(path, []byte{'?'})
	return endpoint.MayReach(prefix, path)
}

// isForCheckedEndpoint reports whether a request has the URL of a handshake, a poll or an upgrade at the first path. A healthy server may
// know no other URL below that path.
func (rq *request) isForCheckedEndpoint() bool {
	if rq.Kind != fleet.KindBayeux || rq.FurtherPath {
		return false
	}
	target, _ := headers.Target(rq.head.Header)
	path, _, _ := strings.Cut(string(target), "?")
	below := strings.TrimPrefix(path, strings.TrimSuffix(rq.conf.firstPath(), "/"))
	return below == "" || below == "/" || below == "/handshake" || below == "/connect"
}

// SetReadyCheck has a function decide on the response to PATH/readyz, where nil means ready. Without one, the balancer is ready
// from [Balancer.Ready] until it stops. Call SetReadyCheck before the balancer serves.
func (b *Balancer) SetReadyCheck(check func() error) { b.readyCheck = check }

// serveReadyCheck reports whether it has answered the request. Below the path /, readyz may be a page of the application.
func (b *Balancer) serveReadyCheck(ctx *fasthttp.RequestCtx) bool {
	if path := b.conf().firstPath(); path == "/" || !endpoint.IsReadyCheck(ctx, path) {
		return false
	}
	isReady := b.Ready() && !b.isStopping()
	if b.readyCheck != nil {
		isReady = b.readyCheck() == nil
	}
	endpoint.AnswerReadyCheck(ctx, isReady)
	return true
}
