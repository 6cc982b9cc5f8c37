package balancer

import (
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/valyala/fasthttp"
)

// This file tells the fleet what users experience at a server, which outweighs its health checks. Handshakes are in handshake.go,
// and the faults of Bayeux requests in forward_failure.go.

// noteBayeuxOutcome is called with the record of each request that a server has responded to.
func noteBayeuxOutcome(r *requestRecord) {
	if r.hasMessages {
		r.comet.NoteBayeux()
	}
	isOfSession := r.sniffer == nil && (r.kind == recordPoll || r.kind == recordMessage)
	if isOfSession && r.status == fasthttp.StatusOK && !r.sessionUnknown {
		r.comet.Current().NoteServed(fleet.KindBayeux)
	}
}

// hasFailedConnect reports whether a server has responded to a poll with an error of its own, or as if it had no such session.
func (r *requestRecord) hasFailedConnect() bool {
	return r.kind == recordPoll && (r.status >= fasthttp.StatusInternalServerError || r.sessionUnknown || r.serverError)
}

func (b *Balancer) reportFailedConnect(c *fleet.Comet, clientID string) {
	b.fleet.ReportFailedConnect(c, fleet.KeyOfSession(clientID))
}

// noteApplicationResponse is called with the response in rq.ctx. A static file shows nothing, since a broken application or a web
// server in front of it may still serve those.
func (rq *request) noteApplicationResponse(c *fleet.Comet) {
	h := &rq.ctx.Response.Header
	switch status := h.StatusCode(); {
	case !rq.IsForApplication(), !c.FailsChecks():
	case status >= fasthttp.StatusInternalServerError:
		c.NoteFailed(fleet.KindPage)
	case status < fasthttp.StatusBadRequest && !headers.InvitesCaching(h):
		c.NoteServed(fleet.KindPage)
	}
}

// noteUnanswered is called when a request has got no response.
func (b *Balancer) noteUnanswered(rq *request, c *fleet.Comet, fail *upstream.Failure) {
	switch {
	case faultOf(fail.Stage, fleet.KindBayeux, fail.Reused) == "": // the server is not to blame
	case rq.IsForApplication():
		c.NoteFailed(fleet.KindPage)
	case rq.rec.kind == recordPoll:
		b.reportFailedConnect(c, rq.ClientID)
	}
}
