//go:build e2e

package bench

import (
	"errors"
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
	latencyWarmUp      = 20_000 // requests
	// pagesPerSecond is the rate of the application requests that go beside the Bayeux requests in every second window.
	pagesPerSecond = 300
)

var latencyRows = []sideRow{
	{id: "p50", text: "p50, ms", format: "%.2f"},
	{id: "window", text: "p99 of the median window, ms", format: "%.2f"},
	{id: "p99", text: "p99 of all requests, ms", format: "%.2f"},
	{id: "page50", text: "an application request beside that load: p50, ms", format: "%.2f"},
	{id: "page99", text: "its p99, ms", format: "%.2f"},
	{id: "tls-p50", text: "over TLS: p50, ms", format: "%.2f"},
	{id: "tls-window", text: "p99 of the median window, ms", format: "%.2f"},
	{id: "tls-p99", text: "p99 of all requests, ms", format: "%.2f"},
	{id: "tls-page50", text: "an application request beside that load: p50, ms", format: "%.2f"},
	{id: "tls-page99", text: "its p99, ms", format: "%.2f"},
}

// TestLatency measures the latency of each proxy at half of HAProxy's throughput. A second HAProxy is the control: its ratio
// to the first shows the noise.
func TestLatency(t *testing.T) {
	rounds := number(t, latencyVar, 0)
	if rounds == 0 {
		t.Skipf("skipped: %s is not set", latencyVar)
	}
	fmt.Printf("\n%s. Medians of %d rounds (least to most).\n\n%s\n", machine(), rounds, measureLatencies(t, rounds, latencyWindows, latencyWarmUp))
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
						prefix + "p50": quantile(l.bayeux.all, 50), prefix + "window": testenv.Median(l.bayeux.tails), prefix + "p99": quantile(l.bayeux.all, 99),
						prefix + "page50": quantile(l.pages.all, 50), prefix + "page99": quantile(l.pages.all, 99),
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
	column        string
	bayeux, pages stream
}

// stream is one kind of request on connections of its own.
type stream struct {
	client   *rig.Client
	requests [][]byte
	all      *hdrhistogram.Histogram
	tails    []float64 // the p99 of each window
}

// measureWindow sends requests for one window, and records their latencies.
func (s *stream) measureWindow(rate float64) error {
	window, err := s.client.Open(s.requests, rate, latencyWindow)
	if err != nil {
		return err
	}
	s.tails = append(s.tails, quantile(window, 99))
	if s.all == nil {
		s.all = window
	} else {
		s.all.Merge(window)
	}
	return nil
}

// measurePages records a window of application requests, beside Bayeux requests at a rate.
func (l *lane) measurePages(rate float64) error {
	measured := make(chan error, 1)
	go func() { measured <- l.pages.measureWindow(pagesPerSecond) }()
	_, err := l.bayeux.client.Open(l.bayeux.requests, rate, latencyWindow)
	return errors.Join(err, <-measured)
}

// alternateWindows starts the proxies, and gives each the same windows of requests, in a new order each time.
func alternateWindows(t *testing.T, all []proxy, isSecure bool, windows, warmUp int) (lanes []*lane) {
	var rate float64
	for _, p := range all {
		p.secure = isSecure
		s := setUp(t, p)
		defer s.close()
		l := &lane{
			column: p.column,
			bayeux: stream{client: s.dial(latencyConnections), requests: s.publishes()},
			pages:  stream{client: s.dial(latencyConnections / 8), requests: requests(s.cookies, rig.Page)},
		}
		if _, err := l.pages.client.Closed(l.pages.requests, warmUp/10, runTime); err != nil {
			t.Fatal(err)
		}
		took, err := l.bayeux.client.Closed(l.bayeux.requests, warmUp, runTime)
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
	for n := range windows {
		for _, i := range order.Perm(len(lanes)) {
			measure := lanes[i].bayeux.measureWindow
			if n%2 == 1 {
				measure = lanes[i].measurePages
			}
			if err := measure(rate); err != nil {
				t.Fatal(err)
			}
		}
	}
	return lanes
}

// quantile returns a percentile of latencies in milliseconds.
func quantile(h *hdrhistogram.Histogram, percent float64) float64 {
	return float64(h.ValueAtQuantile(percent)) / float64(time.Millisecond)
}
