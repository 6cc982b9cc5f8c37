package balancer

import (
	"github.com/halleycomet/halley/balancer/internal/accesslog"
	"github.com/valyala/fasthttp"
)

// describer is a request that can describe itself to the access log. It is used only if that log is
// enabled.
type describer interface{ describe(*accesslog.Request) }

// entry builds the access log entry for r. The describer may be nil if nothing is known about the
// request.
func (r *record) entry(of describer) accesslog.Entry {
	e := accesslog.Entry{
		Began: r.began, Ended: r.ended, Waited: r.waited, Kind: r.kind.String(), By: r.by.String(), Reason: string(r.reason),
		Status: r.status, In: r.in, Out: r.out, UnknownSession: r.lost, Cut: r.cut,
	}
	if r.comet != nil {
		e.Comet = r.comet.Name
	}
	if r.kind == recordTunnel {
		e.End = r.end.String()
	}
	if of != nil {
		var request accesslog.Request // separate from e, because it escapes to the heap
		of.describe(&request)
		e.Request = request
	}
	return e
}

func (rq *request) describe(f *accesslog.Request) {
	describeCtx(rq.ctx, f)
	f.Client = rq.IP
	if rq.from.IDHeader != "" {
		f.ID = rq.from.ID.Bytes()
	}
}

// refusedRequest is a request that was refused before any processing.
type refusedRequest struct{ ctx *fasthttp.RequestCtx }

func (s refusedRequest) describe(f *accesslog.Request) { describeCtx(s.ctx, f) }

func describeCtx(ctx *fasthttp.RequestCtx, f *accesslog.Request) {
	h := &ctx.Request.Header
	f.Client = peerOf(ctx)
	f.Method, f.Target, f.Proto, f.Host = h.Method(), h.RequestURI(), h.Protocol(), h.Host()
	f.Agent, f.Referer = h.UserAgent(), h.Referer()
	if string(h.Peek(fasthttp.HeaderAccept)) == "text/event-stream" {
		f.Target = accesslog.HideClientID(f.Target)
	}
	if s := ctx.TLSConnectionState(); s != nil {
		f.TLS = s.Version
	}
}

// endedRequest describes a finished upgrade request for as long as its tunnel is open.
type endedRequest struct{ request accesslog.Request }

func (e *endedRequest) describe(to *accesslog.Request) { *to = e.request }

// describeNow copies a request's description while its buffers are valid, for an entry that is written
// later. It returns nil if there is no access log.
func (b *Balancer) describeNow(of describer) describer {
	if b.accessLog == nil {
		return nil
	}
	var r accesslog.Request
	of.describe(&r)
	return &endedRequest{r.Clone()}
}
