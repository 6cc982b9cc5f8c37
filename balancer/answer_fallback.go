package balancer

import (
	"bytes"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/balancer/internal/reply"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/web/fallback"
)

// This file lets CometD's JavaScript client fall back to polling again at servers that do not help it. Package fallback has the rule.

// preferredTransports returns the transports to which a client that had fallen back may change after this request, or nil.
func (rq *request) preferredTransports() fallback.Preferred {
	switch {
	case len(rq.messages) != 1 || rq.Upgrade:
		return nil
	case rq.callback != "":
		return fallback.PreferredBy(&rq.messages[0], "callback-polling")
	}
	return fallback.PreferredBy(&rq.messages[0], "long-polling")
}

// relayWithFallbackAdvice is relayAnswer for a handshake that has preferred transports.
func (b *Balancer) relayWithFallbackAdvice(rq *request, w *upstream.Conn, preferred fallback.Preferred, done func(), denied func([]byte) bool) *upstream.Failure {
	isWhole, fail := b.collectAnswer(rq, w, done, denied)
	if !isWhole {
		return fail
	}
	defer rq.finishCollectedAnswer(done)
	response := &rq.ctx.Response
	if response.StatusCode() != fasthttp.StatusOK || len(response.Header.ContentEncoding()) > 0 {
		return nil
	}
	replies, _ := bayeux.Parse(reply.UnwrapJSONP(rq.callback, response.Body())) // An invalid response has none.
	for i := range replies {
		if original := replies[i].Raw; preferred.Amend(&replies[i]) {
			rq.replaceAnswerBody(bytes.Replace(response.Body(), []byte(original), []byte(replies[i].Raw), 1))
			break
		}
	}
	return nil
}
