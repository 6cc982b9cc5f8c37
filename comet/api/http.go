package api

import (
	"errors"
	"io"
	"net/http"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/net/netpoll"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

// Install serves the API on the server's own port, and tells balancers of it in the answers to their checks. It also
// lets a backend publish as with Faye: by posting Bayeux messages without a session, with the token. With the token, `comet sub --api` can
// also watch any broadcast channel. If the server is mounted in net/http, mount it at [Prefix] too. Call Install before the server serves.
func (a *API) Install() { a.server.Intercept(a.intercept) }

// ServeHTTP serves the API at [Prefix].
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, f := a.routeRequest(&request{
		method: r.Method, path: r.URL.EscapedPath(), query: r.URL.RawQuery, remote: address(r.RemoteAddr),
		authorization: r.Header.Get("Authorization"), keys: r.Header.Values(endpoint.IdempotencyKey),
		fromBrowser: r.Header.Get("Origin") != "" || r.Header.Get(endpoint.FetchSite) != "",
		body: func(limit int) ([]byte, *failure) {
			body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, int64(limit)))
			if _, large := errors.AsType[*http.MaxBytesError](err); large {
				return nil, tooLarge(limit)
			} else if err != nil {
				return nil, badRequest("the body did not arrive")
			}
			return body, nil
		},
	})
	status, body := a.finishResponse(body, f, w.Header().Set)
	w.WriteHeader(status)
	_, _ = w.Write(body) // nobody is left to tell
}

type address string

func (a address) String() string { return string(a) }

// intercept sees every request of the server. It does without net/http, which would double the cost of a publish.
func (a *API) intercept(ctx *fasthttp.RequestCtx) (answered bool) {
	h := &ctx.Request.Header
	var body []byte
	var f *failure
	switch path := ctx.URI().PathOriginal(); {
	case endpoint.Contains(endpoint.APIPath, path):
		body, f = a.routeRequest(requestOf(ctx))
	case string(h.UserAgent()) == endpoint.CheckAgent:
		offer := endpoint.APIElsewhere
		if a.isAccepting() {
			offer = endpoint.APIOffered
		}
		ctx.Response.Header.Set(endpoint.APIHeader, offer)
		return false
	case len(h.Peek("Authorization")) == 0 || !endpoint.Contains(a.server.Path(), path) || endpoint.HasDotDot(path):
		return false
	default:
		if h.IsPost() {
			body, f = a.serveSessionless(requestOf(ctx), h)
		}
		if body == nil && f == nil {
			if a.hasValidToken(string(h.Peek("Authorization"))) {
				ctx.SetUserValue(endpoint.HasAPIToken{}, true)
			}
			return false
		}
	}
	status, body := a.finishResponse(body, f, ctx.Response.Header.Set)
	ctx.SetStatusCode(status)
	ctx.Response.SetBodyRaw(body)
	return true
}

func requestOf(ctx *fasthttp.RequestCtx) *request {
	h, uri := &ctx.Request.Header, ctx.URI()
	r := &request{
		method: string(h.Method()), path: string(uri.PathOriginal()), query: string(uri.QueryString()), remote: ctx.RemoteAddr(),
		authorization: string(h.Peek("Authorization")), fromBrowser: endpoint.IsFromBrowser(h),
		body: func(limit int) ([]byte, *failure) {
			if len(ctx.PostBody()) > limit {
				return nil, tooLarge(limit)
			}
			if netpoll.WasReset(ctx.Conn()) {
				// This process was frozen, and the balancer has given up. The messages would arrive after later ones.
				return nil, badRequest("the request was withdrawn")
			}
			return ctx.PostBody(), nil
		},
	}
	for _, key := range h.PeekAll(endpoint.IdempotencyKey) {
		r.keys = append(r.keys, string(key))
	}
	return r
}

// finishResponse counts a request, sets the headers of its answer, and returns the status and the body.
func (a *API) finishResponse(body []byte, f *failure, setHeader func(name, value string)) (int, []byte) {
	setHeader("Content-Type", "application/json")
	setHeader("Cache-Control", "no-store")
	if f == nil {
		a.succeeded.Inc()
		return http.StatusOK, body
	}
	a.requests.WithLabelValues(f.Code).Inc()
	switch {
	case f.status == http.StatusUnauthorized:
		setHeader("WWW-Authenticate", "Bearer")
	case f.allow != "":
		setHeader("Allow", f.allow)
	case f.Code == codeElsewhere:
		setHeader(endpoint.APIHeader, endpoint.APIElsewhere)
	}
	body, _ = encodeAnswer(f, nil) // strings and numbers
	return f.status, body
}
