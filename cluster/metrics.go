package cluster

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// counters count events since the start.
type counters struct {
	refusedKey     atomic.Uint64 // packets and streams that were not encrypted with one of this node's keys
	refusedLabel   atomic.Uint64 // packets and streams with the label of another cluster
	refusedStreams atomic.Uint64 // streams that were closed at once because Config.MaxStreams were open
	malformed      atomic.Uint64 // events with invalid metadata
	joinFailures   atomic.Uint64 // failed dials of the join list and of lost members
	unlogged       atomic.Uint64 // lines of memberlist that were not logged because of the rate limit
}

// Collector returns a collector for the metrics.
func (c *Cluster) Collector() prometheus.Collector { return collector{c} }

type collector struct{ members *Cluster }

var (
	nodesDesc = prometheus.NewDesc("halley_cluster_nodes",
		"Known nodes, by state. A restarted node counts as a new one, and nodes that are gone are remembered for a while.", []string{"state"}, nil)
	aloneDesc = prometheus.NewDesc("halley_cluster_alone",
		"1 while this node has a join list and knows no other live node, else 0.", nil, nil)
	refusedDesc = prometheus.NewDesc("halley_cluster_refused_packets_total",
		"Gossip packets and connections that were refused, by reason.", []string{"reason"}, nil)
)

func (c collector) Describe(ch chan<- *prometheus.Desc) {
	ch <- nodesDesc
	ch <- aloneDesc
	ch <- refusedDesc
}

func (c collector) Collect(ch chan<- prometheus.Metric) {
	nodes := map[State]int{Up: 0, Leaving: 0, Left: 0, Failed: 0}
	for _, n := range c.members.View().Nodes {
		nodes[n.State]++
	}
	for state, n := range nodes {
		ch <- prometheus.MustNewConstMetric(nodesDesc, prometheus.GaugeValue, float64(n), state.String())
	}
	alone := 0.0
	if c.members.Alone() {
		alone = 1
	}
	ch <- prometheus.MustNewConstMetric(aloneDesc, prometheus.GaugeValue, alone)
	all := c.members.counters
	for reason, n := range map[string]uint64{
		"key": all.refusedKey.Load(), "label": all.refusedLabel.Load(), "streams": all.refusedStreams.Load(), "malformed": all.malformed.Load(),
	} {
		ch <- prometheus.MustNewConstMetric(refusedDesc, prometheus.CounterValue, float64(n), reason)
	}
}
