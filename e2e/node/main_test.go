//go:build e2e

// Package node tests Halley with unmodified CometD JavaScript clients over WebSocket and long-polling, each in a
// process of its own and bound to an address of its own.
package node

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/delivery"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// errNone says that a condition waits for something to happen at all.
var errNone = errors.New("none yet")

func TestMain(m *testing.M) { proc.MainWithSlots(m) }

// kinds are two clients for each transport.
func kinds() []peer.Options {
	return []peer.Options{
		{Project: peer.JavaScript(), Transport: peer.WebSocket},
		{Project: peer.JavaScript(), Transport: peer.LongPolling},
		{Project: peer.JavaScript(), Transport: peer.WebSocket},
		{Project: peer.JavaScript(), Transport: peer.LongPolling},
	}
}

// start starts one client of each of the options, from its own address (the one in
// the options, if any), subscribed to a channel.
func start(t *testing.T, url, net, channel string, all []peer.Options) []*peer.Client {
	t.Helper()
	var clients []*peer.Client
	for i, o := range all {
		o.URL = url
		if o.Local == "" {
			o.Local = fmt.Sprintf("127.0.%s.%d", net, i+1)
		}
		c := peer.Start(t, o)
		c.Subscribe(channel)
		clients = append(clients, c)
	}
	for i, c := range clients {
		c.Connected(proc.Patience, 0)
		c.Subscribed(proc.Patience, 0, channel)
		if got := c.Transport(); got != all[i].Transport {
			t.Fatalf("%s uses %s", c.Name, got)
		}
		// That no connection leaves from another address is checked when the test ends.
		if c.Times("socket") == 0 {
			t.Fatalf("%s has not told where its connections leave from", c.Name)
		}
	}
	return clients
}

// spread returns addresses of a network that the balancer sends, by IP, to one
// comet after the other, n in all. It asks with sockets of its own: of 40 addresses
// all at one of three comets would be a chance of 3^-39. The sessions are ended.
func spread(t *testing.T, url, net string, n int) []string {
	t.Helper()
	byComet := map[string][]string{}
	for i := range 40 {
		local := fmt.Sprintf("127.0.%s.%d", net, i+1)
		s := wire.MustOpen(t, url, local)
		id := s.MustHandshake()
		s.MustAsk(fmt.Sprintf(`[{"channel":"/meta/disconnect","id":"d","clientId":%q}]`, id), "d")
		s.Close()
		// The comet's own part of the clientId names it.
		byComet[id[:8]] = append(byComet[id[:8]], local)
	}
	if len(byComet) < 2 {
		t.Fatalf("40 addresses are all at one comet")
	}
	var all []string
	for round := 0; len(all) < n; round++ {
		before := len(all)
		for _, comet := range slices.Sorted(maps.Keys(byComet)) {
			if round < len(byComet[comet]) {
				all = append(all, byComet[comet][round])
			}
		}
		if len(all) == before {
			t.Fatalf("no %d addresses", n)
		}
	}
	return all[:n]
}

// owner returns the comet that holds a client's session, by asking each of them.
func owner(t *testing.T, comets []*cloud.Comet, c *peer.Client) *cloud.Comet {
	t.Helper()
	id := c.Handshaken(proc.Patience, 0).ClientID
	for _, m := range comets {
		if m.Holds(id) {
			return m
		}
	}
	t.Fatalf("no comet holds the session of %s", c.Name)
	return nil
}

// awaitSubscribedAt waits until a client has subscribed in a session that one of the comets holds.
func awaitSubscribedAt(t *testing.T, c *peer.Client, channel string, comets ...*cloud.Comet) {
	t.Helper()
	proc.Until(t, 2*proc.Patience, c.Name+" is subscribed at a comet that runs", func() error {
		id, subscribed := "", false
		for _, e := range c.All() {
			switch {
			case e.Event == "handshake":
				id, subscribed = e.ClientID, false
			case e.Event == "subscribed" && e.Channel == channel:
				subscribed = e.OK
			}
		}
		if subscribed && slices.ContainsFunc(comets, func(m *cloud.Comet) bool { return m.Holds(id) }) {
			return nil
		}
		return errors.New(events(c, 0))
	})
}

// ticks is the channel of a ticker.
const ticks = "/ticks"

// ticker publishes numbered messages to clients, one every few milliseconds.
type ticker struct {
	*delivery.Publisher
	t       *testing.T
	readers []*delivery.Reader
}

// startTicker publishes at a comet, and returns when the clients are getting its messages.
func startTicker(t *testing.T, at *cloud.Comet, to ...*peer.Client) *ticker {
	t.Helper()
	w := wire.New(t, at.URL())
	w.MustHandshake()
	k := &ticker{t: t}
	for _, c := range to {
		k.readers = append(k.readers, c.Reader(ticks))
	}
	k.Publisher = delivery.Start(t, delivery.Config{Name: "ticker", Publish: delivery.Through(w, ticks), Pause: 5 * time.Millisecond, Readers: k.readers})
	for _, r := range k.readers {
		testenv.Until(t, proc.Patience, r.Name+" gets messages", func() bool { return r.Count() >= 20 })
	}
	return k
}

// finish stops the ticker, waits until each client has its last message, and returns the verdicts on the clients.
func (k *ticker) finish() (verdicts []delivery.Verdict) {
	k.t.Helper()
	k.Stop()
	for _, r := range k.readers {
		verdicts = append(verdicts, r.Await(k.t, k.Series()))
	}
	return verdicts
}

// copies fails when a client has had any message twice.
func copies(t *testing.T, c *peer.Client) {
	t.Helper()
	seen := map[string]int{}
	for _, e := range c.All() {
		if e.Event == "message" {
			k := e.Channel + " " + string(e.Data)
			if seen[k]++; seen[k] == 2 {
				t.Errorf("%s got %s twice", c.Name, k)
			}
		}
	}
}

// clients is how many clients the machine should bear here: all of them, or one of
// each kind under the race detector.
func clients() []peer.Options {
	all := append(kinds(), kinds()...)
	return all[:max(len(kinds()), testenv.Clients(len(all)))]
}
