package fleet

import (
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/prometheus/client_golang/prometheus"
)

// collector collects the comets' states at scrape time.
type collector struct{ fleet *Fleet }

var (
	statesDesc = prometheus.NewDesc("halley_balancer_comets", "Known servers, by state.", []string{"state"}, nil)
	stateDesc  = prometheus.NewDesc("halley_balancer_comet_state", "1 for the current state of a server.", []string{"comet", "state"}, nil)
	sparedDesc = prometheus.NewDesc("halley_balancer_comets_spared", "Failing servers that stay in service because no other server "+
		"does their work better, or because of max-ejected.", nil, nil)
)

// Describe implements prometheus.Collector.
func (collector) Describe(ch chan<- *prometheus.Desc) {
	ch <- statesDesc
	ch <- stateDesc
	ch <- sparedDesc
}

// Collect implements prometheus.Collector. For each name it reports the state of the newest incarnation.
func (col collector) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, n int, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(n), labels...)
	}
	comets := col.fleet.Snapshot().Comets // by name, the newest of each last
	var states [lifecycle.NumStates]int
	spared := 0
	for i, c := range comets {
		state := c.State()
		states[state]++
		if c.spared.Load() {
			spared++
		}
		if i+1 == len(comets) || comets[i+1].Name != c.Name {
			gauge(stateDesc, 1, c.Name, state.String())
		}
	}
	for state := range lifecycle.Gone {
		gauge(statesDesc, states[state], state.String())
	}
	gauge(sparedDesc, spared)
}

// Collectors returns the metrics of the fleet itself.
func (f *Fleet) Collectors() []prometheus.Collector {
	return []prometheus.Collector{collector{f}, f.finder}
}
