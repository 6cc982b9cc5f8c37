package balancer

import (
	"cmp"
	"math/rand/v2"
	"time"

	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/balancer/internal/scanner"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/web/endpoint"
	"github.com/halleycomet/halley/internal/web/origins"
	"github.com/valyala/fasthttp"
)

// Reasons for the balancer's own answers, in addition to those for routing decisions.
const (
	// ReasonCometLost: the comet failed while it was processing the request.
	ReasonCometLost Reason = "comet_lost"
	// ReasonTimeout: the comet did not answer in time.
	ReasonTimeout Reason = "timeout"
	// ReasonFull: there was no free connection to the comet.
	ReasonFull Reason = "full"
	// ReasonUnreachable: the comet could not be reached, but does not count as down because too
	// many others cannot be reached either.
	ReasonUnreachable Reason = "unreachable"
	// ReasonQueueTimeout: the comet was at a limit and did not have room within Limits.QueueTime.
	ReasonQueueTimeout Reason = "queue_timeout"
	// ReasonQueueFull: the comet was at a limit, and its queue was full.
	ReasonQueueFull Reason = "queue_full"
	// ReasonStopping: the balancer is stopping, and answered a poll that the comet held.
	ReasonStopping Reason = "stopping"
	// ReasonDrained: the comet is draining, and the client was told to go to another one.
	ReasonDrained Reason = "drained"
	// ReasonDenied: all comets that accept handshakes denied this one, because they are full or
	// shutting down.
	ReasonDenied Reason = "denied"
	// ReasonEnded: the balancer ended the session, because one of its subscribes had been refused.
	ReasonEnded Reason = "ended"
	// ReasonPreflight: there was no comet to answer a CORS preflight.
	ReasonPreflight Reason = "preflight"
)

// adviceTimeout is the timeout in the balancer's advice. It is needed because CometD's JavaScript client
// falls back to its own defaults for omitted fields. The value is CometD's default; the client's next
// comet advises its own.
const adviceTimeout = 30 * time.Second

// replier makes the reply to one message.
type replier func(m *bayeux.Message) bayeux.Reply

// The balancer's own answers advise no interval: CometD's Java client ignores it, and others read it as
// seconds. To delay a client, the balancer holds its request instead (waiting.go). A session that may
// still be alive gets no advice at all, because its client would keep that advice until the comet sent a
// new one.

// sessionLost replies on behalf of a comet that is down, whose sessions are gone. Only /meta/connect gets
// advice; on other replies it would interfere.
//
// Faye's client forgets a channel when its subscribe is refused, so it is told that the subscribe
// succeeded. The reply to its connect then makes it start a new session, in which it subscribes again.
func sessionLost(m *bayeux.Message) bayeux.Reply {
	if m.Channel == bayeux.MetaSubscribe && scanner.SeemsFayes(m) {
		r := bayeux.ReplyTo(m)
		r.Successful = true
		return r
	}
	r := bayeux.ReplyTo(m).Fail(bayeux.ErrorSessionUnknown)
	if m.Channel == bayeux.MetaConnect {
		r.Advice = &bayeux.Advice{Reconnect: bayeux.ReconnectHandshake, Timeout: adviceTimeout}
	}
	return r
}

// refusal returns a replier for messages that no comet accepted, or whose outcome is unknown.
func refusal(err bayeux.Error) replier {
	return func(m *bayeux.Message) bayeux.Reply {
		r := bayeux.ReplyTo(m).Fail(err)
		if m.Channel == bayeux.MetaHandshake {
			r.Advice = &bayeux.Advice{Reconnect: bayeux.ReconnectHandshake, Timeout: adviceTimeout}
			if scanner.IsFaye(m) {
				// Faye's client retries by itself after a pause. If advised to handshake, it skips the
				// pause and loses the application's first subscription.
				r.Advice.Reconnect = bayeux.ReconnectRetry
			}
		}
		return r
	}
}

// goOn replies to a held poll that is released because the balancer is stopping. The session is still
// alive, and the client should poll again through any balancer. The outcome of other messages in the
// batch is unknown.
//
// The reply has no advice, because the client would keep it: CometD's servers send advice only when it
// changes.
func goOn(m *bayeux.Message) bayeux.Reply {
	r := bayeux.ReplyTo(m)
	if m.Channel != bayeux.MetaConnect {
		return r.Fail(bayeux.ErrorCometLost)
	}
	r.Successful = true
	return r
}

// repliesTo is the array of replies to messages. Like CometD's servers it
// puts the reply to /meta/connect last.
func repliesTo(messages []bayeux.Message, reply replier) []byte {
	dst := []byte{'['}
	first := true
	for _, connects := range []bool{false, true} {
		for i := range messages {
			if (messages[i].Channel == bayeux.MetaConnect) != connects {
				continue
			}
			if !first {
				dst = append(dst, ',')
			}
			first = false
			r := reply(&messages[i])
			dst = r.AppendJSON(dst)
		}
	}
	return append(dst, ']')
}

// retryInterval returns a random duration between RetryMin and RetryMax.
func (b *Balancer) retryInterval() time.Duration {
	l := &b.conf().Limits
	return l.RetryMin + time.Duration(rand.Int64N(int64(l.RetryMax-l.RetryMin)+1))
}

// answer answers a request on the comet's behalf. Each message gets a Bayeux reply, with HTTP status 200
// because CometD's client ignores the body otherwise. A request without messages, or a backend's publish, gets
// 429, 502, 503 or 504.
func (b *Balancer) answer(ctx *fasthttp.RequestCtx, rq *request, o *outcome) {
	if o.parked {
		leaveParked(ctx)
		return
	}
	headers.ResetResponse(ctx)
	if o.gone {
		b.finishOwn(rq, o.why, byNobody)
		ctx.SetConnectionClose()
		ctx.Conn().Close() // a client that only half-closed gets no answer either
		return
	}
	if o.hangUp {
		b.refuseBody(ctx, rq.body, o.broke)
		return
	}
	defer b.finishOwn(rq, o.why, byBalancer)
	if o.lost && rq.out.Held {
		rq.slot().toldLost(rq.ClientID)
		b.slowLoser(rq)
	}
	rq.from.SetResponseID(ctx)
	if rq.messages == nil {
		if b.answerPlain(ctx, o); rq.API {
			asAPIError(&ctx.Response)
		}
		return
	}
	if endpoint.IsBackendPublish(&ctx.Request.Header, rq.messages, b.fleet.HasAPI()) {
		b.answerPlain(ctx, o) // for the status
	}
	h := &ctx.Response.Header
	h.Set(fasthttp.HeaderCacheControl, "no-store")
	b.allowOrigin(ctx, origins.Apply)
	body := repliesTo(rq.messages, o.reply)
	if rq.callback == "" {
		h.SetContentType("application/json;charset=UTF-8")
	} else {
		h.SetContentType("text/javascript;charset=UTF-8")
		h.Set(fasthttp.HeaderXContentTypeOptions, "nosniff")
		body = bayeux.AppendJSONP(nil, rq.callback, body)
	}
	ctx.SetBody(body)
}

// answerPlain answers a request that has no Bayeux messages.
func (b *Balancer) answerPlain(ctx *fasthttp.RequestCtx, o *outcome) {
	status, text := fasthttp.StatusServiceUnavailable, "no comet is available, try again later\n"
	switch o.why {
	case ReasonCometLost:
		status, text = fasthttp.StatusBadGateway, "the comet was lost while it had the request\n"
	case ReasonTimeout:
		status, text = fasthttp.StatusGatewayTimeout, "the comet did not answer in time\n"
	case ReasonRequestsPerIP:
		status, text = fasthttp.StatusTooManyRequests, "too many requests from this address, try again later\n"
	}
	if status == fasthttp.StatusServiceUnavailable || status == fasthttp.StatusTooManyRequests {
		seconds := int((cmp.Or(o.back, b.retryInterval()) + time.Second - 1) / time.Second)
		ctx.Response.Header.Set(fasthttp.HeaderRetryAfter, string(fasthttp.AppendUint(nil, seconds)))
	}
	refuse(ctx, status, text)
}

// refuse answers with a status and a line of text.
func refuse(ctx *fasthttp.RequestCtx, status int, text string) {
	ctx.SetStatusCode(status)
	ctx.SetContentType("text/plain;charset=UTF-8")
	ctx.Response.Header.Set(fasthttp.HeaderCacheControl, "no-store")
	ctx.SetBodyString(text)
}

// answerPreflight answers a CORS preflight when there is no comet to do it.
func (b *Balancer) answerPreflight(ctx *fasthttp.RequestCtx, rq *request) {
	defer b.finishOwn(rq, ReasonPreflight, byBalancer)
	headers.ResetResponse(ctx)
	b.allowOrigin(ctx, func(h *fasthttp.ResponseHeader, origin string) {
		origins.ApplyPreflight(h, origin, rq.conf.CORSHeaders, &ctx.Request.Header)
	})
	ctx.SetStatusCode(fasthttp.StatusNoContent)
}

// allowOrigin writes the CORS headers that a comet with the same origin policy would send. Without them,
// a cross-origin page could not read the answer.
func (b *Balancer) allowOrigin(ctx *fasthttp.RequestCtx, apply func(*fasthttp.ResponseHeader, string)) {
	origin := string(ctx.Request.Header.Peek(fasthttp.HeaderOrigin))
	if !b.inForce().origins.Allows(origin, string(ctx.Request.Header.Host())) {
		origin = ""
	}
	apply(&ctx.Response.Header, origin)
}
