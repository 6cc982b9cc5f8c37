//go:build e2e

package node

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// A comet stands still, breaks no connection, and goes on later. With the checks as
// they are by default its clients have sessions elsewhere, over both transports;
// when it goes on they stay there, and none gets a message twice.
func TestStandstillOfAComet(t *testing.T) {
	proc.Repeats(t, "TestStandstillOfComet of package e2e")
	standstill(t)
}

// standstill returns how long it took the last client to subscribe elsewhere.
func standstill(t *testing.T) (slowest time.Duration) {
	c := cloud.New(t)
	comets := c.Comets(3)
	b := c.Balancer("balancer", "--place", "ip")
	b.Covers(comets...)
	options := clients()
	// Those with WebSockets go by address: of both comets, so that some must stay.
	for i, local := range spread(t, b.URL(), "66", len(options)) {
		options[i].Local = local
	}
	all := start(t, b.URL(), "66", ticks, options)
	still := owner(t, comets, all[0])
	alive := comets[0]
	if alive == still {
		alive = comets[1]
	}
	var theirs []*peer.Client
	for _, p := range all {
		if owner(t, comets, p) == still {
			theirs = append(theirs, p)
		}
	}
	ticker := startTicker(t, alive, all...)
	marks := map[*peer.Client]int{}
	for _, p := range all {
		marks[p] = p.Mark()
	}

	frozen := time.Now()
	still.Freeze()
	for _, p := range theirs {
		back := time.UnixMilli(p.Subscribed(proc.Patience, marks[p], ticks).At).Sub(frozen)
		t.Logf("%s: subscribed elsewhere after %v", p.Name, back.Round(time.Millisecond))
		slowest = max(slowest, back)
	}
	still.Signal(syscall.SIGCONT)
	b.Takes(still.Name)
	c.Linked(comets...)
	ticker.finish()
	for _, p := range all {
		once(t, p)
		n, want := p.Times("handshake"), 1
		if slices.Contains(theirs, p) {
			want = 2
		}
		if n != want {
			t.Errorf("%s made %d handshakes, want %d: %s", p.Name, n, want, events(p, marks[p]))
		}
	}
	return slowest
}

// once fails when a client has had a message twice in one session.
func once(t *testing.T, c *peer.Client) {
	t.Helper()
	seen := map[string]bool{}
	for _, e := range c.All() {
		if e.Event == "handshake" {
			clear(seen)
		}
		if k := string(e.Data); e.Event == "message" {
			if seen[k] {
				t.Errorf("%s got %s twice in one session", c.Name, k)
			}
			seen[k] = true
		}
	}
}
