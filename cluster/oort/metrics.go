package oort

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/loglimit"
)

// counters are counts since New. The maps are fixed after construction.
type counters struct {
	refused  map[refusalReason]*atomic.Uint64
	dropped  map[dropReason]*atomic.Uint64
	received atomic.Uint64
	denied   atomic.Uint64
	late     atomic.Uint64
}

func (c *counters) init() {
	c.refused = make(map[refusalReason]*atomic.Uint64)
	for _, r := range allRefusals {
		c.refused[r] = new(atomic.Uint64)
	}
	c.dropped = make(map[dropReason]*atomic.Uint64)
	for _, d := range allDrops {
		c.dropped[d] = new(atomic.Uint64)
	}
}

// Peer describes another comet and the link to it.
type Peer struct {
	// URL is the comet's own Oort URL or, until it has answered, the URL that is dialled.
	URL string
	// Dialled is the URL that is dialled. If it differs from URL, it is another name for the same
	// comet.
	Dialled string
	// ID is the oortId of the comet's incarnation, or empty while it is unknown.
	ID string
	// State is the state of the link to the comet.
	State State
	// Linked reports whether the other comet has a session at this one. Member reports whether it has also sent its
	// join in that session.
	Linked, Member bool
	// Since is when State began.
	Since time.Time
}

// Peers returns the links, sorted by URL. It leaves out a broken link to a comet that the gossip has given up.
func (c *Cloud) Peers() []Peer {
	c.mu.Lock()
	defer c.mu.Unlock()
	byURL := make(map[string]*peer, len(c.peers))
	for _, in := range c.peers {
		byURL[in.url] = in
	}
	out := make([]Peer, 0, len(c.links))
	for _, l := range c.links {
		if l.isPresumedDead() {
			continue
		}
		p := Peer{URL: cmp.Or(l.peerURL, l.url), Dialled: l.url, ID: l.peerID, State: l.state, Since: l.since}
		if in := byURL[p.URL]; in != nil {
			p.Linked, p.Member = true, in.joined
		}
		out = append(out, p)
	}
	slices.SortFunc(out, func(a, b Peer) int { return cmp.Or(cmp.Compare(a.URL, b.URL), cmp.Compare(a.Dialled, b.Dialled)) })
	return out
}

var (
	descLinks = prometheus.NewDesc("halley_oort_links",
		"Links to other comets, by state.", []string{"state"}, nil)
	descPeers = prometheus.NewDesc("halley_oort_peers",
		"Other comets that have a session here.", nil, nil)
	descCutOff = prometheus.NewDesc("halley_oort_cut_off",
		"1 while this comet has taken itself out of service because it is cut off from the cluster, else 0.", nil, nil)
	descIsolated = prometheus.NewDesc("halley_oort_isolated",
		"1 while this comet is linked with none of the servers in its setting oort, else 0.", nil, nil)
	descUnreachable = prometheus.NewDesc("halley_oort_unreachable",
		"1 for each comet that is up in the gossip, but not linked with this one in both directions.", []string{"comet", "reason"}, nil)
	descChannels = prometheus.NewDesc("halley_oort_channels",
		"Channels that are observed on the other comets.", nil, nil)
	descRefused = prometheus.NewDesc("halley_oort_refused_total",
		"Handshakes of comets that were refused, by reason.", []string{"reason"}, nil)
	descReceived = prometheus.NewDesc("halley_oort_received_total",
		"Messages from other comets that were handed to local subscribers.", nil, nil)
	descDropped = prometheus.NewDesc("halley_oort_dropped_total",
		"Messages from other comets that were not delivered, and of components that were not sent, by reason.", []string{"reason"}, nil)
	descDenied = prometheus.NewDesc("halley_oort_denied_total",
		"Channels that another comet refused to forward to this comet.", nil, nil)
	descLate = prometheus.NewDesc("halley_oort_late_total",
		"Times that a subscribe stopped waiting for another comet to confirm that it forwards the channel.", nil, nil)
)

// Collector returns a collector for the metrics.
func (c *Cloud) Collector() prometheus.Collector { return collector{c} }

type collector struct{ c *Cloud }

func (col collector) Describe(ch chan<- *prometheus.Desc) {
	prometheus.DescribeByCollect(col, ch)
	ch <- descUnreachable // which has no values while all is well
}

func (col collector) Collect(ch chan<- prometheus.Metric) {
	c := col.c
	states := make(map[State]int)
	c.mu.Lock()
	for _, l := range c.links {
		states[l.state]++
	}
	peers, channels := len(c.peers), len(c.interests)
	c.mu.Unlock()

	gauge := func(d *prometheus.Desc, v int, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(v), labels...)
	}
	count := func(d *prometheus.Desc, v *atomic.Uint64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v.Load()), labels...)
	}
	for _, s := range allStates {
		gauge(descLinks, states[s], s.String())
	}
	gauge(descPeers, peers)
	gauge(descChannels, channels)
	report, cutOff := c.report.Load(), 0
	if report.cutOff {
		cutOff = 1
	}
	gauge(descCutOff, cutOff)
	isolated := 0
	if c.Isolated() != nil {
		isolated = 1
	}
	gauge(descIsolated, isolated)
	for _, g := range report.missing {
		gauge(descUnreachable, 1, g.comet, string(g.reason))
	}
	for r, n := range c.counts.refused {
		count(descRefused, n, string(r))
	}
	count(descReceived, &c.counts.received)
	for d, n := range c.counts.dropped {
		count(descDropped, n, string(d))
	}
	count(descDenied, &c.counts.denied)
	count(descLate, &c.counts.late)
}

// warnLimited logs a line, at most one of its kind in a second. The lock is held.
func (c *Cloud) warnLimited(kind, text string, fields ...zap.Field) {
	if c.warnings[kind] == nil {
		c.warnings[kind] = new(loglimit.Limiter)
	}
	c.warnings[kind].Log(c.log, zap.WarnLevel, text, fields...)
}
