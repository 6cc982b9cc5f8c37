package balancer

import (
	"runtime"

	"github.com/valyala/fasthttp"
	"golang.org/x/time/rate"
)

// This file decides which responses close their connections before and during a stop.

// tlsPollCloseRate is how many polls over TLS may close their connections before the stop, for each second and CPU.
// If there is no other balancer, their clients come back here. One broadcast would then cost a TLS handshake for each
// client, and the last clients would wait for longer than their sessions last.
const tlsPollCloseRate = 50

// stopNotice exists from [Balancer.AnnounceStop] on.
type stopNotice struct {
	tlsPollCloses *rate.Limiter
}

// AnnounceStop makes responses close their connections, while the balancer goes on serving. Call it some seconds before
// you end the context of Serve. Busy clients then reconnect to another balancer, instead of losing the request that
// would cross the close. WebSockets and connections with an NTLM or Negotiate login stay open.
func (b *Balancer) AnnounceStop() {
	perSecond := tlsPollCloseRate * runtime.GOMAXPROCS(0)
	b.stopNotice.CompareAndSwap(nil, &stopNotice{tlsPollCloses: rate.NewLimiter(rate.Limit(perSecond), perSecond)})
}

// closesAheadOfStop reports whether a response closes its connection because a stop has been announced.
func (b *Balancer) closesAheadOfStop(isTLSPoll bool) bool {
	notice := b.stopNotice.Load()
	return notice != nil && (!isTLSPoll || notice.tlsPollCloses.Allow())
}

// tlsPollKey is the key of a user value that marks a poll over TLS.
type tlsPollKey struct{}

// markTLSPoll tells closesForStop what only the parsed request shows.
func (b *Balancer) markTLSPoll(rq *request) {
	if b.stopNotice.Load() != nil && rq.out.Held && rq.ctx.IsTLS() {
		rq.ctx.SetUserValue(tlsPollKey{}, true)
	}
}

// closesForStop reports whether the handler's response closes its connection because the balancer stops, or soon will.
func (b *Balancer) closesForStop(ctx *fasthttp.RequestCtx) bool {
	switch {
	case ctx.Hijacked():
		return false
	case b.isStopping():
		return true
	case b.stopNotice.Load() == nil:
		return false
	}
	carriesLogin := b.clients.authOf(ctx.Conn(), false) != nil
	return !carriesLogin && b.closesAheadOfStop(ctx.UserValue(tlsPollKey{}) != nil)
}
