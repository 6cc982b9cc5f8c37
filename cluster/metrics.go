package cluster

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// Stats holds counters since the start.
type Stats struct {
	// RefusedKey counts packets and streams that were not encrypted with one of this node's keys.
	RefusedKey uint64
	// RefusedLabel counts packets and streams with the label of another cluster.
	RefusedLabel uint64
	// RefusedStreams counts streams that were closed at once because [Config.MaxStreams] were open.
	RefusedStreams uint64
	// Malformed counts events with invalid metadata.
	Malformed uint64
	// Forgotten counts incarnations that were dropped from the views because of [Config.GoneLimit].
	Forgotten uint64
	// Joins and JoinFailures count dials of the join list and of lost members.
	Joins, JoinFailures uint64
	// Unlogged counts lines of memberlist that were not logged because of the rate limit.
	Unlogged uint64
}

type counters struct {
	refusedKey, refusedLabel, refusedStreams atomic.Uint64
	malformed, forgotten                     atomic.Uint64
	joins, joinFailures, unlogged            atomic.Uint64
}

func (c *counters) snapshot() Stats {
	return Stats{
		RefusedKey:     c.refusedKey.Load(),
		RefusedLabel:   c.refusedLabel.Load(),
		RefusedStreams: c.refusedStreams.Load(),
		Malformed:      c.malformed.Load(),
		Forgotten:      c.forgotten.Load(),
		Joins:          c.joins.Load(),
		JoinFailures:   c.joinFailures.Load(),
		Unlogged:       c.unlogged.Load(),
	}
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
	stats := c.members.Stats()
	for reason, n := range map[string]uint64{"key": stats.RefusedKey, "label": stats.RefusedLabel, "streams": stats.RefusedStreams, "malformed": stats.Malformed} {
		ch <- prometheus.MustNewConstMetric(refusedDesc, prometheus.CounterValue, float64(n), reason)
	}
}
