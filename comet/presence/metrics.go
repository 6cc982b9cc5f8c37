package presence

import "github.com/prometheus/client_golang/prometheus"

var (
	descUsers = prometheus.NewDesc("halley_presence_users",
		"Users who are present, once for each channel: at this comet (local), and in the whole cluster (cloud).", []string{"where"}, nil)
	descWatchers = prometheus.NewDesc("halley_presence_watchers", "Subscriptions at this comet that ask who is present.", nil, nil)
)

func newUncountedMetric() prometheus.Counter {
	return prometheus.NewCounter(prometheus.CounterOpts{
		Name: "halley_presence_uncounted_total", Help: "Subscriptions that did not make their user present, because of a limit.",
	})
}

// Collector returns a collector for the metrics.
func (p *Presence) Collector() prometheus.Collector { return prometheus.CollectorFunc(p.collect) }

func (p *Presence) collect(ch chan<- prometheus.Metric) {
	p.mu.Lock()
	local, cloud, watchers := len(p.stays), p.pairs, p.watchers
	p.mu.Unlock()
	ch <- prometheus.MustNewConstMetric(descUsers, prometheus.GaugeValue, float64(local), "local")
	ch <- prometheus.MustNewConstMetric(descUsers, prometheus.GaugeValue, float64(cloud), "cloud")
	ch <- prometheus.MustNewConstMetric(descWatchers, prometheus.GaugeValue, float64(watchers))
	ch <- p.uncounted
}
