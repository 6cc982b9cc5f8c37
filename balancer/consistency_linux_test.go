package balancer

import (
	"net/netip"
	"strings"
	"testing"
	"time"
)

// swapValue sets *p to v, and returns a function that restores it.
func swapValue[T any](p *T, v T) (restore func()) {
	old := *p
	*p = v
	return func() { *p = old }
}

// The check that the other tests rely on notices broken invariants.
func TestConsistencyCheck(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	cfg := quickConfig()
	cfg.Limits.ReadTimeout = time.Hour
	b := startWithComets(t, cfg, newFakeComet(t, "a", answerOK))
	b.connection()
	var c *fastConn
	b.untilFast("the connection is listed", func(listed *fastConn) bool { c = listed; return true })
	l, stranger := c.loop, netip.MustParseAddr("192.0.2.1")
	for want, damage := range map[string]func() (repair func()){
		"does not link back":           func() func() { return swapValue(&c.prev, c) },
		"not the end of its list":      func() func() { return swapValue(&l.last, nil) },
		"listed connection is closed":  func() func() { return swapValue(&c.state, clientLeft) },
		"connection to a comet: false": func() func() { return swapValue(&c.state, clientForwarded) },
		"a parked request: true":       func() func() { return swapValue(&c.parked, &parkedRequest{}) },
		"a WebSocket: true":            func() func() { return swapValue(&c.detached, &webSocket{}) },
		"fast path does not hold":      func() func() { return swapValue(&c.slot, &connSlot{}) },
		"holds 1 slots":                func() func() { return swapValue(&c.slot.ip, stranger) },
		"add up to 1":                  func() func() { return swapValue(&b.connLimiter.open, 2) },
		"remembered with 0":            func() func() { return swapValue(&b.connLimiter.byIP, map[netip.Addr]int{stranger: 0}) },
		"1 connections, but counts 0": func() func() {
			b.fast.clients.Add(-1)
			return func() { b.fast.clients.Add(1) }
		},
		"0 parked requests, but counts 1": func() func() {
			b.fast.parked.Add(1)
			return func() { b.fast.parked.Add(-1) }
		},
		"frontend does not hold": func() func() {
			stray := &clientConn{slot: &connSlot{}}
			b.clients.add(stray)
			return func() { b.clients.remove(stray) }
		},
	} {
		var repair func()
		l.events.Post(func() { repair = damage() }) // a loop runs calls in order
		if err := b.consistencyCheck(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		l.events.Post(repair)
		b.mustBeConsistent()
	}
}
