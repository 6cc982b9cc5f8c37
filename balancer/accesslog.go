package balancer

import (
	"github.com/halleycomet/halley/balancer/internal/accesslog"
	"github.com/halleycomet/halley/internal/program/redact"
	"github.com/valyala/fasthttp"
)

// ReopenAccessLog has the pending lines of [Config.AccessLog] written, and its file created again if that has been renamed.
// Otherwise this happens once a second. The call does not wait for the disk.
func (b *Balancer) ReopenAccessLog() {
	if b.accessLog != nil {
		b.accessLog.Reopen()
	}
}

// describer is a request that can describe itself to the access log. It is used only if that log is
// enabled.
type describer interface{ describe(*accesslog.Request) }

// accessLogEntry builds the access log entry for r. The describer may be nil if nothing is known about the
// request.
func (r *requestRecord) accessLogEntry(of describer) accesslog.Entry {
	e := accesslog.Entry{
		Began: r.began, Ended: r.ended, Waited: r.waited, Kind: r.kind.String(), By: r.answeredBy.String(), Reason: string(r.reason),
		Status: r.status, In: r.bytesIn, Out: r.bytesOut, UnknownSession: r.sessionUnknown, Cut: r.truncated,
	}
	if r.comet != nil {
		e.Comet = r.comet.Name
	}
	if r.kind == recordTunnel {
		e.End = r.closeReason.String()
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
	f.Client, f.IsForEndpoint = rq.IP, rq.Endpoint
	if rq.head.IDHeader != "" {
		f.ID = rq.head.ID.Bytes()
	}
}

// refusedRequest is a request that was refused before any processing.
type refusedRequest struct{ ctx *fasthttp.RequestCtx }

func (r refusedRequest) describe(f *accesslog.Request) { describeCtx(r.ctx, f) }

func describeCtx(ctx *fasthttp.RequestCtx, f *accesslog.Request) {
	describeHeader(&ctx.Request.Header, f)
	f.Client = ipOf(ctx.RemoteAddr())
	if s := ctx.TLSConnectionState(); s != nil {
		f.TLS = s.Version
	}
}

func describeHeader(h *fasthttp.RequestHeader, f *accesslog.Request) {
	f.Method, f.Proto, f.Host = h.Method(), h.Protocol(), h.Host()
	f.Target = redact.ClientID(h.RequestURI(), h.Peek(fasthttp.HeaderAccept))
	f.Agent, f.Referer = h.UserAgent(), h.Referer()
}

// savedRequest describes a finished upgrade request for as long as its tunnel is open.
type savedRequest struct{ request accesslog.Request }

func (s *savedRequest) describe(to *accesslog.Request) { *to = s.request }

// saveDescription copies a request's description while its buffers are valid, for an entry that is written
// later. It returns nil if there is no access log.
func (b *Balancer) saveDescription(of describer) describer {
	if b.accessLog == nil {
		return nil
	}
	var r accesslog.Request
	of.describe(&r)
	return &savedRequest{r.Clone()}
}
