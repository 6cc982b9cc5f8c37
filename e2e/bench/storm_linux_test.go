//go:build e2e

package bench

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// The variables of TestStorm.
const (
	stormVar     = "HALLEY_STORM"
	stormRowsVar = "HALLEY_STORM_ROWS"
)

// storm is one kind of run: many clients behind a proxy, of which many have to reconnect at once.
type storm struct {
	name, text string
	clients    int
	transport  string
	isSecure   bool
	killsProxy bool          // otherwise one of the three comets is killed
	age        time.Duration // of the sessions at the kill
	watch      time.Duration // all clients must be back within this time
}

// settled is an age at which the balancer no longer suspects a polling client of losing each new session.
const settled = 9 * time.Second

var storms = []storm{
	{name: "websocket", text: "WebSockets", clients: 8000, transport: "websocket", age: time.Second, watch: 4 * time.Second},
	{name: "polling", text: "long-polling clients", clients: 8000, transport: "long-polling", age: settled, watch: 4 * time.Second},
	{name: "few-websocket", text: "WebSockets", clients: 800, transport: "websocket", age: time.Second, watch: 2 * time.Second},
	{name: "few-polling", text: "long-polling clients", clients: 800, transport: "long-polling", age: settled, watch: 2 * time.Second},
	{name: "tls", text: "clients over TLS", clients: 1000, transport: "mixed", isSecure: true, age: settled, watch: 2 * time.Second},
	{name: "proxy", text: "WebSockets, the proxy is killed", clients: 8000, transport: "websocket", killsProxy: true, age: time.Second, watch: 6 * time.Second},
}

// rows are the storm's rows of the table.
func (s storm) rows() []sideRow {
	return []sideRow{
		{id: s.name + "/all", text: fmt.Sprintf("%d %s: all are back after, ms", s.clients, s.text), format: "%.0f"},
		{id: s.name + "/half", text: "half are back after, ms", format: "%.0f"},
		{id: s.name + "/cpu", text: "the proxy's CPU time for a returning client, µs", format: "%.0f"},
		{id: s.name + "/comets", text: "the comets' CPU time for a returning client, µs", format: "%.0f"},
		{id: s.name + "/memory", text: "growth of the proxy's memory for a returning client, KiB", format: "%.1f"},
		{id: s.name + "/p99", text: "p99 of an unaffected client's deliveries meanwhile, ms", format: "%.0f"},
	}
}

// TestStorm measures how long thousands of clients are away when a server is killed, and what their return costs.
func TestStorm(t *testing.T) {
	rounds := number(t, stormVar, 0)
	if rounds == 0 {
		t.Skipf("skipped: %s is not set", stormVar)
	}
	chosen := chooseRows(t, stormRowsVar, storms, func(s storm) string { return s.name })
	fmt.Printf("\n%s. Medians of %d rounds (least to most).\n\n%s\n", machine(), rounds, measureStorms(t, rounds, chosen))
}

// measureStorms lets the proxies take turns, each time with new servers, and returns the table as markdown.
func measureStorms(t *testing.T, rounds int, chosen []storm) string {
	t.Helper()
	all := proxiesWith(t, "failover/haproxy-tuned.cfg", "")
	tab := newSideTable(all)
	for round := range rounds {
		for _, s := range chosen {
			for _, p := range all {
				t.Run(fmt.Sprintf("%d/%s/%s", round+1, s.name, p.column), func(t *testing.T) {
					figures := s.measure(t, p)
					t.Logf("%v", figures) // in case the table is never reached
					tab.add(round, p.column, figures)
				})
			}
		}
		slices.Reverse(all)
	}
	var rows []sideRow
	for _, s := range chosen {
		rows = append(rows, s.rows()...)
	}
	return tab.format(rows, func(sideRow) string { return "" })
}
