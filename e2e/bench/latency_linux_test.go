//go:build e2e

package bench

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/halleycomet/halley/e2e/internal/rig"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const latencyVar = "HALLEY_LATENCY"

// A machine's own pauses come and go within seconds, so the proxies take turns in windows that are much shorter.
const (
	latencyWindow      = 100 * time.Millisecond
	latencyWindows     = 100
	latencyConnections = 64
)

var latencyRows = []sideRow{
	{id: "p50", text: "p50, ms", format: "%.2f"},
	{id: "window", text: "p99 of the median window, ms", format: "%.2f"},
	{id: "p99", text: "p99 of all requests, ms", format: "%.2f"},
	{id: "tls-p50", text: "over TLS: p50, ms", format: "%.2f"},
	{id: "tls-window", text: "p99 of the median window, ms", format: "%.2f"},
	{id: "tls-p99", text: "p99 of all requests, ms", format: "%.2f"},
}

// TestLatency measures the latency of each proxy at half of HAProxy's throughput. A second HAProxy is the control: its ratio
// to the first shows the noise.
func TestLatency(t *testing.T) {
	rounds := number(t, latencyVar, 0)
	if rounds == 0 {
		t.Skipf("skipped: %s is not set", latencyVar)
	}
	fmt.Printf("\n%s. Medians of %d rounds (least to most).\n\n%s\n", machine(), rounds, measureLatencies(t, rounds, latencyWindows, inFull.warm))
}

// measureLatencies returns two tables as markdown: that of all proxies, and that of the control.
func measureLatencies(t *testing.T, rounds, windows, warmUp int) string {
	t.Helper()
	testenv.Need(t, "haproxy")
	all := proxies(t, ".")
	haproxy := all[slices.IndexFunc(all, func(p proxy) bool { return isHAProxy(p.column) })]
	control := proxy{column: "control", start: haproxy.start}
	tab, controlTab := newSideTable(all), newSideTable([]proxy{control, haproxy})
	for round := range rounds {
		for _, prefix := range []string{"", tlsRow} {
			t.Run(fmt.Sprintf("%d/%slatency", round+1, prefix), func(t *testing.T) {
				for _, l := range alternateWindows(t, append(slices.Clone(all), control), prefix == tlsRow, windows, warmUp) {
					figures := map[string]float64{
						prefix + "p50": quantile(l.all, 50), prefix + "window": testenv.Median(l.tails), prefix + "p99": quantile(l.all, 99),
					}
					tab.add(round, l.column, figures)
					controlTab.add(round, l.column, figures)
				}
			})
		}
	}
	noVerdict := func(sideRow) string { return "" }
	return tab.format(latencyRows, noVerdict) + "\n" + controlTab.format(latencyRows, noVerdict)
}

// lane is one running proxy, and the latencies that it has had.
type lane struct {
	column string
	client *rig.Client
	posts  [][]byte
	all    *hdrhistogram.Histogram
	tails  []float64 // the p99 of each window
}

// alternateWindows starts the proxies, and gives each the same windows of requests, in a new order each time.
func alternateWindows(t *testing.T, all []proxy, isSecure bool, windows, warmUp int) (lanes []*lane) {
	var rate float64
	for _, p := range all {
		p.secure = isSecure
		s := setUp(t, p)
		defer s.close()
		l := &lane{column: p.column, client: s.dial(latencyConnections), posts: s.publishes()}
		took, err := l.client.Closed(l.posts, warmUp, runTime)
		if err != nil {
			t.Fatal(err)
		}
		if rate == 0 && isHAProxy(p.column) {
			rate = float64(warmUp) / took.Seconds() / 2
		}
		lanes = append(lanes, l)
	}
	t.Logf("%.0f requests a second", rate)
	order := rand.New(rand.NewPCG(1, 2))
	for range windows {
		for _, i := range order.Perm(len(lanes)) {
			l := lanes[i]
			window, err := l.client.Open(l.posts, rate, latencyWindow)
			if err != nil {
				t.Fatal(err)
			}
			l.tails = append(l.tails, quantile(window, 99))
			if l.all == nil {
				l.all = window
			} else {
				l.all.Merge(window)
			}
		}
	}
	return lanes
}

// quantile returns a percentile of latencies in milliseconds.
func quantile(h *hdrhistogram.Histogram, percent float64) float64 {
	return float64(h.ValueAtQuantile(percent)) / float64(time.Millisecond)
}
