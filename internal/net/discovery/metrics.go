package discovery

import "github.com/prometheus/client_golang/prometheus"

// newLookupCounter returns the counter of lookups by name and result.
func newLookupCounter() *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "halley_balancer_lookups_total", Help: "DNS lookups of servers, by result.",
	}, []string{"name", "result"})
}

var reloadsDesc = prometheus.NewDesc("halley_balancer_list_reloads_total",
	"Reloads of comets-file after a change, by result.", []string{"result"}, nil)

// Describe implements prometheus.Collector.
func (f *Finder) Describe(ch chan<- *prometheus.Desc) {
	f.lookups.Describe(ch)
	ch <- reloadsDesc
}

// Collect implements prometheus.Collector.
func (f *Finder) Collect(ch chan<- prometheus.Metric) {
	f.lookups.Collect(ch)
	if f.file == nil {
		return
	}
	ok, failed := f.file.Counts()
	ch <- prometheus.MustNewConstMetric(reloadsDesc, prometheus.CounterValue, float64(ok), "ok")
	ch <- prometheus.MustNewConstMetric(reloadsDesc, prometheus.CounterValue, float64(failed), "failed")
}
