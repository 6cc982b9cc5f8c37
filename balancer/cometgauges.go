package balancer

import (
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/prometheus/client_golang/prometheus"
)

// cometGauges collects each comet's connection use at scrape time. Concurrent incarnations of one name
// are added together.
type cometGauges struct{ fleet *fleet.Fleet }

var (
	cometUseDesc = prometheus.NewDesc("halley_balancer_comet_connections",
		"Connections in use to a comet, by purpose.", []string{"comet", "use"}, nil)
	cometQueueDesc = prometheus.NewDesc("halley_balancer_comet_queue",
		"Requests queued for a comet that has reached a limit.", []string{"comet"}, nil)
)

func (cometGauges) Describe(ch chan<- *prometheus.Desc) {
	ch <- cometUseDesc
	ch <- cometQueueDesc
}

func (g cometGauges) Collect(ch chan<- prometheus.Metric) {
	comets := g.fleet.Snapshot().Comets // sorted by name
	gauge := func(d *prometheus.Desc, n int64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(n), labels...)
	}
	for len(comets) > 0 {
		name := comets[0].Name
		var inUse [uses]int64
		var queue int64
		for len(comets) > 0 && comets[0].Name == name {
			limits := backendOf(comets[0]).limits
			comets = comets[1:]
			for u := range inUse {
				inUse[u] += limits.inUse[u].Load()
			}
			queue += limits.waiters.Load()
		}
		for u, n := range inUse {
			gauge(cometUseDesc, n, name, use(u).String())
		}
		gauge(cometQueueDesc, queue, name)
	}
}
