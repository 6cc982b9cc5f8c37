package balancer

import (
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/limit"
	"github.com/halleycomet/halley/balancer/internal/upstream"
)

// This file reads a Bayeux response in full, whatever its framing and the client's version of HTTP, because the balancer must inspect it.

// maxCollectedAnswer is the longest body that is collected. A longer one is streamed unchanged, and so is one that finds no room.
const maxCollectedAnswer = 16 << 20

// collectAnswer is like relayAnswer. If the answer is whole, its body is in the client's response, and will be sent with a length.
// The caller may then change it, and calls finishCollectedAnswer.
func (b *Balancer) collectAnswer(rq *request, w *upstream.Conn, done func(), denied func([]byte) bool) (isWhole bool, fail *upstream.Failure) {
	isStreamed := false
	doneIfStreamed := func() {
		if isStreamed {
			done()
		}
	}
	rq.rec.collectedFor = rq
	fail = b.relayAnswer(rq, w, doneIfStreamed, denied)
	rq.rec.collectedFor = nil
	if fail != nil {
		return false, fail
	}
	isStreamed = rq.ctx.Hijacked() || rq.ctx.Response.IsBodyStream()
	if !isStreamed {
		dropTrailers(&rq.ctx.Response.Header)
	}
	return !isStreamed, nil
}

// collect reads what must be known of the body before the head is relayed. It reports whether the whole body was wanted.
func (b *answerBody) collect(ctx *fasthttp.RequestCtx, length int) (isCollected bool) {
	isCollected = b.rec.collectedFor != nil && length <= maxCollectedAnswer
	switch {
	case isCollected:
		b.ahead, b.aheadErr = b.readWhileRoom(ctx, length)
	case b.rec.sniffer.isWatched(): // The result of a handshake decides about the cookies in the head.
		b.ahead, b.aheadErr = io.ReadAll(io.LimitReader(b, maxBufferedAnswer))
	}
	if b.aheadErr != nil && b.rec.sniffer != nil {
		b.rec.sniffer.result = fleet.HandshakeError
	}
	return isCollected
}

// readWhileRoom reads the body until it ends, becomes too long to collect, or finds no more room. None of these is an error, because
// the rest can be streamed.
func (b *answerBody) readWhileRoom(ctx *fasthttp.RequestCtx, length int) ([]byte, error) {
	const pieceCost = limit.PieceSize * wholeBodyCost
	rq := b.rec.collectedFor
	var buf limit.BodyBuffer
	defer buf.Free()
	err := buf.Fill(b, int64(length), maxCollectedAnswer, func() bool {
		claim := rq.bodies.claimOf(ctx)
		if claim.TakeOptional(pieceCost) {
			return true
		}
		// Only a collected response can carry the messages of the poll that it replaces.
		wouldLoseMessages := len(rq.originalPollMessages()) > 0
		if wouldLoseMessages {
			claim.Overdraw(pieceCost)
		}
		return wouldLoseMessages
	})
	switch {
	case errors.Is(err, limit.ErrNoRoom):
		rq.bodies.uncollected.Inc()
	case err != nil && !errors.Is(err, limit.ErrBodyTooLarge):
		return nil, fmt.Errorf("collect response: %w", err)
	}
	return buf.Bytes(), nil
}

// finishCollectedAnswer is called when a whole answer has its final form. A long body is written in parts, because the write timeout
// is for a client that has stopped reading, and not for one that is slow.
func (rq *request) finishCollectedAnswer(done func()) {
	if body := rq.ctx.Response.Body(); len(body) > maxBufferedAnswer { // Such a body is never in fasthttp's own buffer, which is now freed.
		parts := &collectedBody{rest: body, client: rq.ctx.Conn(), timeout: rq.conf.Limits.WriteTimeout}
		rq.ctx.Response.SetBodyStream(parts, len(body))
	}
	done()
}

// collectedBody gives the client the whole write timeout for each part that is read from it.
type collectedBody struct {
	rest    []byte
	client  net.Conn
	timeout time.Duration
}

func (b *collectedBody) Read(p []byte) (int, error) {
	if len(b.rest) == 0 {
		return 0, io.EOF
	}
	b.client.SetWriteDeadline(time.Now().Add(b.timeout))
	n := copy(p, b.rest)
	b.rest = b.rest[n:]
	return n, nil
}

// dropTrailers keeps fasthttp from sending chunks, which it would do even for HTTP/1.0.
func dropTrailers(h *fasthttp.ResponseHeader) {
	for _, name := range h.PeekTrailerKeys() {
		h.DelBytes(name)
	}
	h.Del(fasthttp.HeaderTrailer)
}
