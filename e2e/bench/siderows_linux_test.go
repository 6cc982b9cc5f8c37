//go:build e2e

package bench

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// extent says how much is measured.
type extent struct {
	clients int           // polls, and tunnels
	settle  time.Duration // before memory is read
}

var inFull = extent{clients: 9000, settle: 8 * time.Second}

// part is as many times less, for a machine that is slow or busy.
func (e extent) part(times int) extent {
	e.clients /= times
	return e
}

// inSmall shows that everything works.
func inSmall() extent { return extent{clients: testenv.Clients(300)} }

// runTime bounds each single run; none should come near it.
const runTime = 2 * time.Minute

// sideKind is one kind of run: a proxy is started for it, and it gives some figures.
type sideKind struct {
	name    string
	measure measurement
}

type measurement func(t *testing.T, p proxy, e extent) map[string]float64

var sideKinds = []sideKind{
	{"polls", measurePolls},
	{"tunnels", measureTunnels},
	{"tls-polls", overTLS(measurePolls)},
	{"tls-tunnels", overTLS(measureTunnels)},
}

// tlsRow begins the names of rows that are measured over TLS.
const tlsRow = "tls-"

// overTLS measures the same with clients that speak TLS.
func overTLS(m measurement) measurement {
	return func(t *testing.T, p proxy, e extent) map[string]float64 {
		p.secure = true
		figures := map[string]float64{}
		for id, value := range m(t, p, e) {
			figures[tlsRow+id] = value
		}
		return figures
	}
}

// sideRow is one row of the table.
type sideRow struct {
	id, text, format string
	// most is what the balancer's figure should be at most: so many times HAProxy's, or so much in all.
	timesHAProxy, atMost float64
}

var sideRows = []sideRow{
	{id: "poll", text: "resident memory of a held poll, 9,000 of them: KiB", format: "%.1f", atMost: 4.6},
	{id: "wave", text: "the same after three waves: KiB", format: "%.1f", atMost: 5},
	{id: "pollfiles", text: "file descriptors of a held poll", format: "%.2f"},
	{id: "tunnel", text: "resident memory of an idle WebSocket tunnel, 9,000 of them: KiB", format: "%.1f", atMost: 4.6},
	{id: "echoed", text: "the same after each has echoed 16 KiB: KiB", format: "%.1f", atMost: 5},
	{id: "tunnelfiles", text: "file descriptors of an idle tunnel", format: "%.2f", atMost: 2},
	{id: "tls-poll", text: "over TLS, resident memory of a held poll: KiB", format: "%.1f", atMost: 12},
	{id: "tls-wave", text: "the same after three waves: KiB", format: "%.1f", atMost: 12},
	{id: "tls-tunnel", text: "over TLS, resident memory of an idle WebSocket tunnel: KiB", format: "%.1f", atMost: 12},
	{id: "tls-echoed", text: "the same after each has echoed 16 KiB: KiB", format: "%.1f"},
}

// each is by how much something grew, for each client, in KiB.
func each(before, after int64, clients int) float64 {
	return float64(after-before) / 1024 / float64(clients)
}

// rest lets what was freed be freed, the same time for all.
func rest(d time.Duration) { <-time.After(d) }

func measurePolls(t *testing.T, p proxy, e extent) map[string]float64 {
	s := setUp(t, p)
	defer s.close()
	rest(e.settle)
	before := s.usage()
	c := s.dial(e.clients)
	posts := s.connects()
	arrived := func(n int) error {
		s.waiting(c.Stay, n, 0)
		return nil
	}
	if err := c.Hold(posts, arrived); err != nil {
		t.Fatal(err)
	}
	rest(e.settle)
	held := s.usage()
	for range 3 {
		release := func() error {
			answered := 0
			for _, b := range s.backends {
				n, err := b.ask("answer", answeredLine)
				if err != nil {
					return err
				}
				answered += n[0]
			}
			if answered != e.clients {
				return fmt.Errorf("%d polls were held, not %d", answered, e.clients)
			}
			return nil
		}
		if err := c.Wave(posts, release, runTime); err != nil {
			t.Fatal(err)
		}
		s.waiting(c.Stay, e.clients, 0)
	}
	rest(e.settle)
	again := s.usage()
	return map[string]float64{
		"poll":      each(before.Resident, held.Resident, e.clients),
		"wave":      each(before.Resident, again.Resident, e.clients),
		"pollfiles": float64(held.Files-before.Files) / float64(e.clients),
	}
}

// waiting waits until the backends have so much, while the clients look that nothing happens.
func (s *stage) waiting(stay func() error, held, tunnels int) {
	s.tb.Helper()
	proc.Until(s.tb, runTime, "all have come", func() error {
		if err := stay(); err != nil {
			s.tb.Fatal(err)
		}
		var sum [2]int
		for _, b := range s.backends {
			n, err := b.ask("count", countLine)
			if err != nil {
				return err
			}
			sum[0] += n[0]
			sum[1] += n[1]
		}
		if sum != [2]int{held, tunnels} {
			return fmt.Errorf("the backends have %d polls and %d tunnels, not %d and %d", sum[0], sum[1], held, tunnels)
		}
		return nil
	})
}

func measureTunnels(t *testing.T, p proxy, e extent) map[string]float64 {
	s := setUp(t, p)
	defer s.close()
	rest(e.settle)
	before := s.usage()
	c := s.dial(e.clients)
	if err := c.Upgrade(s.cookies, runTime); err != nil {
		t.Fatal(err)
	}
	s.waiting(c.Stay, 0, e.clients)
	rest(e.settle)
	idle := s.usage()
	if err := c.EchoEach(16<<10, runTime); err != nil {
		t.Fatal(err)
	}
	rest(e.settle)
	echoed := s.usage()
	return map[string]float64{
		"tunnel":      each(before.Resident, idle.Resident, e.clients),
		"echoed":      each(before.Resident, echoed.Resident, e.clients),
		"tunnelfiles": float64(idle.Files-before.Files) / float64(e.clients),
	}
}

func isHAProxy(column string) bool { return strings.HasPrefix(column, theHAProxy) }
