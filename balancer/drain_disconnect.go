package balancer

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/valyala/fasthttp"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/bayeux"
)

const (
	// disconnectAfter is how long a moved client's old session is kept, so that the comet still accepts
	// messages that were in flight.
	disconnectAfter = 2 * time.Second
	// disconnectTimeout bounds one /meta/disconnect.
	disconnectTimeout = 2 * time.Second
	// maxDisconnects limits the pending disconnects. Further sessions are left to expire, as they are
	// when the comet does not answer.
	maxDisconnects = 10_000
	// maxDisconnectAnswer limits the answer to a disconnect, in bytes.
	maxDisconnectAnswer = 64 << 10
)

// deferredDisconnect is a /meta/disconnect for a session whose client was moved, and when it is
// due.
type deferredDisconnect struct {
	due time.Time
	out upstream.Request
}

// deferredDisconnects holds the pending disconnects of one drain, earliest first.
type deferredDisconnects struct {
	mu sync.Mutex
	// Guarded by mu.
	waiting []deferredDisconnect
}

func (d *deferredDisconnects) add(one deferredDisconnect) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.waiting) >= maxDisconnects {
		return false
	}
	d.waiting = append(d.waiting, one)
	return true
}

// popDue removes and returns the first disconnect if it is due.
func (d *deferredDisconnects) popDue(now time.Time) (deferredDisconnect, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.waiting) == 0 || now.Before(d.waiting[0].due) {
		return deferredDisconnect{}, false
	}
	one := d.waiting[0]
	d.waiting[0] = deferredDisconnect{}
	d.waiting = d.waiting[1:]
	return one, true
}

// disconnectLater schedules a /meta/disconnect for the request's session, to be sent with the client's
// own headers.
func (b *Balancer) disconnectLater(rq *request, d fleet.Decision, clientID string) {
	bye := bayeux.Message{Raw: bayeux.RawJSON(`{"id":"bye","channel":"/meta/disconnect"}`).With("clientId", bayeux.String(clientID))}
	one := deferredDisconnect{due: time.Now().Add(disconnectAfter), out: upstream.Request{Wait: disconnectTimeout}}
	if rq.auth != nil { // the client's credentials must not authenticate a shared connection
		one.out.Binding = new(upstream.Binding)
		one.out.Binding.Close()
	}
	from := rq.head
	from.Move = "" // no session is looked for only to be ended
	rq.encodeMessages([]bayeux.Message{bye}, &one.out, &from)
	one.out.Head = from.AppendTo(nil, d.Comet.Addr, rq.conf.Cookie.Name, d.RequestCookie)
	if !rq.dismissal.drain.disconnects.add(one) {
		b.metrics.leftToExpire.Inc()
	}
}

// disconnectDismissed ends the sessions whose clients were moved, one after the other, until ctx
// ends. Those that are left then expire by themselves.
func (m *drainManager) disconnectDismissed(ctx context.Context, dr *drain) {
	tick := time.NewTicker(drainTick)
	defer tick.Stop()
	for {
		for one, ok := dr.disconnects.popDue(time.Now()); ok && ctx.Err() == nil; one, ok = dr.disconnects.popDue(time.Now()) {
			if _, err := sendOwnRequest(dr.comet, &one.out, m.live.conf().Limits.DialTimeout); err != nil {
				m.metrics.leftToExpire.Inc()
				m.log.Debug("could not end the old session of a moved client; it will expire", zap.String("comet", dr.comet.Name), zap.Error(err))
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// sendOwnRequest sends a request of the balancer's own to a comet, and returns the body of the answer. The request must be safe
// to repeat, because it is sent again if an idle connection turns out to be closed.
func sendOwnRequest(c *fleet.Comet, out *upstream.Request, dialTimeout time.Duration) (body []byte, err error) {
	abortReason := func() *upstream.Failure {
		if outageOf(c.Current()) > out.Endures {
			return &upstream.Failure{Stage: upstream.Down, Err: upstream.ErrInterrupted}
		}
		return nil
	}
	w, fail := backendOf(c).pool.RoundTrip(out, false, dialTimeout, abortReason)
	if fail != nil && fail.Reused && (fail.Stage == upstream.Unsent || fail.Stage == upstream.Sent) {
		w, fail = backendOf(c).pool.RoundTrip(out, true, dialTimeout, abortReason)
	}
	if fail != nil {
		return nil, fail
	}
	br, answer := getReader(w), fasthttp.AcquireResponse()
	defer fasthttp.ReleaseResponse(answer)
	a, err := readAnswer(br, answer, maxDisconnectAnswer)
	if err != nil || a.Close || br.Buffered() > 0 {
		w.Close()
	} else {
		w.Pool.Put(w)
	}
	putReader(br)
	if err == nil && a.Status != fasthttp.StatusOK {
		return nil, fmt.Errorf("HTTP status %d", a.Status)
	}
	return bytes.Clone(answer.Body()), err
}
