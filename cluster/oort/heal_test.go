package oort_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/comet"
)

// A comet that was out of reach for so long that the other has ended its session is
// joined again as soon as it is reached, not after one more pause.
func TestLongCutHealsAtOnce(t *testing.T) {
	const pause = 4 * time.Second // before a broken link is tried again; at least half of it
	p, m := newProxy(t), newMembers()
	a := start(t, plan{members: m, url: p.url(), comet: func(c *comet.Config) { c.MaxInterval = pause / 8 }})
	p.to(a)
	var dialled atomic.Pointer[time.Time]
	b := start(t, plan{members: m, change: func(c *oort.Config) {
		c.MinBackoff, c.MaxBackoff = pause, pause
		c.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			now := time.Now()
			dialled.Store(&now)
			return new(net.Dialer).DialContext(ctx, network, address)
		}
	}})
	m.set(a, b)
	mesh(t, a, b)
	p.cut(true) // or the link may be back before the session has ended
	eventually(t, func() bool { return !a.joined(b) }, func() string { return "the session of the link has not ended" })
	p.cut(false)
	mesh(t, a, b)
	if took := time.Since(*dialled.Load()); took > pause/2 {
		t.Errorf("joined %v after it was reached", took)
	}
}
