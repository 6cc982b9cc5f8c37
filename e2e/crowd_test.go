//go:build e2e

package e2e

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/delivery"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// crowd is the load of a balancer: clients that stay and hear the numbers that are
// published at a comet, and others that come and go. No request may fail. No number may
// come twice or out of order, and none be missed but by a client that moves.
type crowd struct {
	t            *testing.T
	net          string // they come from 127.0.NET.1 and so on: sockets have no cookies, and go by their address
	url, channel string
	clients      []*numbered

	// The balancer, which a test may replace, and what it had refused before.
	b       *cloud.Balancer
	refused float64

	publisher *delivery.Publisher // nil before hears

	// Those who come and go, until left is closed.
	left  chan struct{}
	leave func() // closes it
	load  sync.WaitGroup
	anew  atomic.Int32 // visits in which one was told to handshake anew
}

var bothTransports = []client.Transport{client.WebSocket, client.LongPolling}

// newCrowd has n clients of each transport come through a balancer, by default of both,
// and waits until all have subscribed.
func newCrowd(t *testing.T, b *cloud.Balancer, net string, n int, transports ...client.Transport) *crowd {
	t.Helper()
	c := &crowd{t: t, net: net, url: b.URL(), channel: "/crowd/" + net, b: b, refused: refusedRequests(b), left: make(chan struct{})}
	c.leave = sync.OnceFunc(func() { close(c.left) })
	if len(transports) == 0 {
		transports = bothTransports
	}
	for i := range n {
		for _, transport := range transports {
			c.clients = append(c.clients, listenNumbered(t, c.url, transport, c.local(i+1), c.channel))
		}
	}
	// Also of a test that fails midway, nobody goes on when it has ended.
	t.Cleanup(func() {
		c.leave()
		c.load.Wait()
	})
	c.until("all have subscribed", (*numbered).subscribed)
	return c
}

func (c *crowd) local(i int) string { return fmt.Sprintf("127.0.%s.%d", c.net, i) }

// until waits until all clients that stay are so.
func (c *crowd) until(what string, so func(*numbered) bool) {
	c.t.Helper()
	proc.Until(c.t, proc.Patience, what, func() error {
		var others []error
		for _, k := range c.clients {
			if !so(k) {
				others = append(others, k.state())
			}
		}
		if len(others) > 0 {
			return fmt.Errorf("%d of %d are not: %w, ...", len(others), len(c.clients), others[0])
		}
		return nil
	})
}

// spread wants the clients to be at more than one comet: otherwise a test of those who
// move, and of those who do not, shows little.
func (c *crowd) spread() {
	c.t.Helper()
	comets := map[string]int{}
	for _, k := range c.clients {
		k.note(func() { comets[k.tag]++ })
	}
	if len(comets) < 2 {
		c.t.Fatalf("the clients are at %v", comets)
	}
}

// reaches adds clients until a comet has one of each transport. Neither placing by load nor by
// address promises that: a listed comet's name, which is hashed, has a random port in it.
func (c *crowd) reaches(tag string) {
	c.t.Helper()
	for _, transport := range bothTransports {
		there := func(k *numbered) bool { return k.transport == transport && k.at(tag) }
		for i := 0; !slices.ContainsFunc(c.clients, there); i++ {
			if i == 50 {
				c.t.Fatalf("%s: none of %d more clients came to comet %s", transport, i, tag)
			}
			c.clients = append(c.clients, listenNumbered(c.t, c.url, transport, c.local(150+i), c.channel))
			c.until("all have subscribed", (*numbered).subscribed)
		}
	}
}

// at is how many of those who stay have their session at a comet.
func (c *crowd) at(tag string) (n int) {
	for _, k := range c.clients {
		if k.at(tag) {
			n++
		}
	}
	return n
}

// leaves waits until none of them is at a comet any more, gathers until all are.
func (c *crowd) leaves(tag string) {
	c.t.Helper()
	c.until("away from the comet", func(n *numbered) bool { return n.subscribed() && !n.at(tag) })
}

func (c *crowd) gathers(tag string) {
	c.t.Helper()
	c.until("at the comet that stays", func(n *numbered) bool { return n.subscribed() && n.at(tag) })
}

// hears begins to publish at a comet, so many numbers a second.
func (c *crowd) hears(at *cloud.Comet, rate int) {
	c.t.Helper()
	w := wire.New(c.t, at.URL())
	w.MustHandshake()
	cfg := delivery.Config{Name: "numbers", Publish: delivery.Through(w, c.channel), Pause: time.Second / time.Duration(rate)}
	for _, k := range c.clients {
		cfg.Readers = append(cfg.Readers, k.Reader)
	}
	c.publisher = delivery.Start(c.t, cfg)
}

// moves is how often those who stay have handshaken anew.
func (c *crowd) moves() (n int) {
	for _, k := range c.clients {
		n += k.moved()
	}
	return n
}

// movers is how many of each transport have moved.
func (c *crowd) movers() map[client.Transport]int {
	movers := map[client.Transport]int{}
	for _, k := range c.clients {
		movers[k.transport] += min(k.moved(), 1)
	}
	return movers
}

// wantMovers wants clients of each transport to have moved: otherwise a test of moves has
// shown nothing.
func (c *crowd) wantMovers() {
	c.t.Helper()
	for transport, n := range c.movers() {
		if n == 0 {
			c.t.Errorf("%s: no client moved", transport)
		}
	}
}

// settle ends the load, waits for the last message, and returns the verdict on each client that stays.
func (c *crowd) settle() map[*numbered]delivery.Verdict {
	c.t.Helper()
	c.leave()
	c.load.Wait()
	if c.publisher == nil {
		return nil
	}
	c.until("all have subscribed", (*numbered).subscribed)
	c.publisher.Stop()
	verdicts := map[*numbered]delivery.Verdict{}
	for _, k := range c.clients {
		verdicts[k] = k.Await(c.t, c.publisher.Series())
		k.wantWell(c.t)
	}
	return verdicts
}

// end settles, and wants the clients to have missed nothing but by moves, which it tells
// of. Nobody may have been refused.
func (c *crowd) end() {
	c.t.Helper()
	missed := map[client.Transport]int{}
	for k, v := range c.settle() {
		if err := v.Err(); err != nil {
			c.t.Error(err)
		}
		missed[k.transport] += len(v.Missed)
	}
	c.t.Logf("%d clients moved %d times, and missed so many messages: %v", len(c.clients), c.moves(), missed)
	if n := refusedRequests(c.b) - c.refused; n != 0 {
		c.t.Errorf("%v requests were refused: %v", n, c.b.Refusals())
	}
}

// refusedRequests leaves out connections on which no request came in time: Go's HTTP client dials spare ones that it may
// never use.
func refusedRequests(b *cloud.Balancer) float64 {
	const timeout = `reason="timeout"`
	for {
		silent := b.Counter("halley_balancer_refused_total", timeout)
		if all := b.Refused(); silent == b.Counter("halley_balancer_refused_total", timeout) {
			return all - silent
		}
	}
}
