package balancer

import (
	"bytes"
	"fmt"

	"github.com/halleycomet/halley/balancer/internal/arrival"
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/valyala/fasthttp"
)

// passUpgrade relays the answer to an upgrade. A 101 opens a tunnel and is relayed as written, plus the
// cookie and the request ID. Other answers are relayed normally.
func (b *Balancer) passUpgrade(ctx *fasthttp.RequestCtx, rq *request) pass {
	return func(w *upstream.Conn, d fleet.Decision, end func()) *upstream.Failure {
		br := getReader(w)
		a, head, err := upstream.NextUpgrade(br)
		if err != nil {
			putReader(br)
			w.Close()
			return &upstream.Failure{Stage: upstream.Answering, Err: fmt.Errorf("read answer to upgrade: %w", err)}
		}
		if a.Status != fasthttp.StatusSwitchingProtocols {
			if rq.Kind == fleet.KindBayeux && asksForLogin(a.Status) {
				b.noteHandshake(b.identifyClient(rq), d.Comet, arrival.Denied)
			}
			fail := relayRest(ctx, w, br, a, head, &rq.conf.Limits, &rq.rec, b.answered(rq, d, end), nil)
			if fail == nil {
				rq.from.SetResponseID(ctx)
			}
			return fail
		}
		if s := rq.waits.socket; s != nil && s.terms != termsOf(head) {
			putReader(br)
			w.Close()
			end()
			ctx.Response.SetStatusCode(fasthttp.StatusSwitchingProtocols)
			b.finishAnswered(rq, d)
			return nil // see notTaken
		}
		last := bytes.TrimSuffix(bytes.TrimSuffix(head, []byte("\n")), []byte("\r")) // lines may end in either way
		answer := append([]byte(nil), last...)
		if d.SetCookie != "" {
			answer = headers.AppendLine(answer, fasthttp.HeaderSetCookie, []byte(rq.conf.Cookie.SetCookie(d.SetCookie)))
		}
		if rq.needsPin(d, false) {
			answer = headers.AppendLine(answer, fasthttp.HeaderSetCookie, []byte(rq.conf.serverCookie.SetCookie(d.Pin)))
		}
		if rq.from.IDHeader != "" {
			answer = headers.AppendLine(answer, rq.from.IDHeader, rq.from.ID.Bytes())
		}
		answer = append(answer, "\r\n"...)
		rest, _ := br.Peek(br.Buffered())
		frames := append(append([]byte(nil), rest...), w.Rest()...)
		putReader(br)
		ctx.Response.SetStatusCode(fasthttp.StatusSwitchingProtocols) // which is not sent, but recorded
		b.finishAnswered(rq, d)
		b.openTunnel(ctx, rq, w, d, answer, frames, end)
		return nil
	}
}
