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
	warm, requests int           // of each closed loop
	clients        int           // polls, and tunnels
	settle         time.Duration // before memory is read
	messages       int
	handshakes     int // of each sort
}

var inFull = extent{warm: 20_000, requests: 100_000, clients: 9000, settle: 8 * time.Second, messages: 100_000, handshakes: 4000}

// part is as many times less, for a machine that is slow or busy.
func (e extent) part(times int) extent {
	for _, n := range []*int{&e.warm, &e.requests, &e.clients, &e.messages, &e.handshakes} {
		*n /= times
	}
	return e
}

// inSmall shows that everything works.
func inSmall() extent {
	return extent{warm: 300, requests: 1000, clients: testenv.Clients(300), messages: 1000, handshakes: 100}
}

// runTime bounds each single run; none should come near it.
const runTime = 2 * time.Minute

// sideKind is one kind of run: a proxy is started for it, and it gives some figures.
type sideKind struct {
	name    string
	measure measurement
}

type measurement func(t *testing.T, p proxy, e extent) map[string]float64

var sideKinds = []sideKind{
	{"requests", measureRequests},
	{"polls", measurePolls},
	{"tunnels", measureTunnels},
	{"messages", measureMessages},
	{"tls-requests", overTLS(measureRequests)},
	{"tls-polls", overTLS(measurePolls)},
	{"tls-tunnels", overTLS(measureTunnels)},
	{"tls-handshakes", overTLS(measureHandshakes)},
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
	{id: "cpu16", text: "CPU of 100,000 requests, 16 connections: s", format: "%.2f", timesHAProxy: 1.25},
	{id: "cpu64", text: "the same, 64 connections: s", format: "%.2f", timesHAProxy: 1.25},
	{id: "cpu256", text: "the same, 256 connections: s", format: "%.2f", timesHAProxy: 1.25},
	{id: "rate16", text: "requests per second, 16 connections, all on the same processors", format: "%.0f"},
	{id: "rate64", text: "the same, 64 connections", format: "%.0f"},
	{id: "rate256", text: "the same, 256 connections", format: "%.0f"},
	{id: "poll", text: "resident memory of a held poll, 9,000 of them: KiB", format: "%.1f", atMost: 4.6},
	{id: "wave", text: "the same after three waves: KiB", format: "%.1f", atMost: 5},
	{id: "pollfiles", text: "file descriptors of a held poll", format: "%.2f"},
	{id: "tunnel", text: "resident memory of an idle WebSocket tunnel, 9,000 of them: KiB", format: "%.1f", atMost: 4.6},
	{id: "echoed", text: "the same after each has echoed 16 KiB: KiB", format: "%.1f", atMost: 5},
	{id: "tunnelfiles", text: "file descriptors of an idle tunnel", format: "%.2f", atMost: 2},
	{id: "messages", text: "CPU of 100,000 publishes and replies of 128 bytes through 64 tunnels: s", format: "%.2f", timesHAProxy: 1},
	{id: "tls-cpu16", text: "over TLS, CPU of 100,000 requests, 16 connections: s", format: "%.2f", timesHAProxy: 1.1},
	{id: "tls-cpu64", text: "the same, 64 connections: s", format: "%.2f", timesHAProxy: 1.1},
	{id: "tls-cpu256", text: "the same, 256 connections: s", format: "%.2f", timesHAProxy: 1.1},
	{id: "tls-poll", text: "over TLS, resident memory of a held poll: KiB", format: "%.1f", atMost: 12},
	{id: "tls-wave", text: "the same after three waves: KiB", format: "%.1f", atMost: 12},
	{id: "tls-tunnel", text: "over TLS, resident memory of an idle WebSocket tunnel: KiB", format: "%.1f", atMost: 12},
	{id: "tls-echoed", text: "the same after each has echoed 16 KiB: KiB", format: "%.1f"},
	{id: "tls-full", text: "CPU of 1,000 full handshakes, each with one request: s", format: "%.2f", timesHAProxy: 1},
	{id: "tls-resumed", text: "the same, of resumed sessions: s", format: "%.2f", timesHAProxy: 1},
}

func measureRequests(t *testing.T, p proxy, e extent) map[string]float64 {
	s := setUp(t, p)
	defer s.close()
	posts := s.publishes()
	figures := map[string]float64{}
	for _, connections := range []int{16, 64, 256} {
		c := s.dial(connections)
		if _, err := c.Closed(posts, e.warm, runTime); err != nil {
			t.Fatal(err)
		}
		before := s.usage().CPU
		took, err := c.Closed(posts, e.requests, runTime)
		if err != nil {
			t.Fatal(err)
		}
		figures[fmt.Sprint("cpu", connections)] = (s.usage().CPU - before).Seconds() * 100_000 / float64(e.requests)
		figures[fmt.Sprint("rate", connections)] = float64(e.requests) / took.Seconds()
		c.Close()
	}
	return figures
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

func measureMessages(t *testing.T, p proxy, e extent) map[string]float64 {
	s := setUp(t, p)
	defer s.close()
	c := s.dial(64)
	if err := c.Upgrade(s.cookies, runTime); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Echo(128, e.warm, runTime); err != nil {
		t.Fatal(err)
	}
	before := s.usage().CPU
	if _, err := c.Echo(128, e.messages, runTime); err != nil {
		t.Fatal(err)
	}
	return map[string]float64{"messages": (s.usage().CPU - before).Seconds() * 100_000 / float64(e.messages)}
}

// measureHandshakes makes new connections, of which each has one request answered.
func measureHandshakes(t *testing.T, p proxy, e extent) map[string]float64 {
	const atOnce = 100
	s := setUp(t, p)
	defer s.close()
	posts := s.publishes()
	connect := func(n int) {
		for ; n > 0; n -= atOnce {
			some := min(n, atOnce)
			c := s.dial(some)
			if _, err := c.Closed(posts, some, runTime); err != nil {
				t.Fatal(err)
			}
			c.Close()
		}
	}
	figures := map[string]float64{}
	for _, sort := range []string{"full", "resumed"} {
		s.tls.Resume = sort == "resumed"
		connect(atOnce)
		before := s.usage().CPU
		connect(e.handshakes)
		figures[sort] = (s.usage().CPU - before).Seconds() * 1000 / float64(e.handshakes)
	}
	return figures
}

func isHAProxy(column string) bool { return strings.HasPrefix(column, theHAProxy) }
