package balancer

import (
	"io"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/valyala/fasthttp"
)

// What happens while a request is on its way to where it waits is no less a reason to look
// at it again.
func TestNewsBeforeTheWaiting(t *testing.T) {
	t.Parallel()
	b, _ := nobody(t, patiently())
	rq := &request{conf: b.inForce(), ctx: &fasthttp.RequestCtx{}}
	rq.idempotency = notIdempotent
	if why := b.await(rq, time.Now().Add(time.Second), &fleet.Snapshot{}); why != wokenNews {
		t.Errorf("in its goroutine it waits until %v", why)
	}
	needsFastPath(t)
	io.WriteString(b.connection(), rawRequest(handshake))
	for what, happens := range map[string]func(*fastLoop, *parked){
		"news":               func(_ *fastLoop, p *parked) { p.seen = &fleet.Snapshot{} },
		"the balancer stops": func(l *fastLoop, _ *parked) { l.stopping = true },
	} {
		b.untilFast("it waits", func(c *fastConn) bool { return c.state == clientParked })
		waited := b.fast.metrics.exits[exitWaited]
		before := testutil.ToFloat64(waited)
		b.inLoops(func(l *fastLoop) {
			if c := l.first; c != nil {
				p := c.parked
				c.unpark()
				happens(l, p)
				c.park(p)
				l.stopping = false
			}
		})
		if testutil.ToFloat64(waited) != before+1 {
			t.Errorf("%s: it waits on", what)
		}
	}
}
