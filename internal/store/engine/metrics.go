package engine

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
)

var (
	readyDesc    = prometheus.NewDesc("halley_store_ready", "1 if this node can write and has caught up.", nil, nil)
	damagedDesc  = prometheus.NewDesc("halley_store_damaged", "1 if this node has found damage in its files.", nil, nil)
	diskDesc     = prometheus.NewDesc("halley_store_disk_bytes", "Size of the file system that holds the directory.", nil, nil)
	diskFreeDesc = prometheus.NewDesc("halley_store_disk_free_bytes", "Free space in the file system that holds the directory.", nil, nil)
	droppedDesc  = prometheus.NewDesc("halley_store_appends_dropped_total", "Requests for appends that a full queue has dropped. Comets repeat them.", nil, nil)
)

// CheckHealth is [Check] for an engine in this process.
func (e *Engine) CheckHealth() error {
	s := e.serving.Load()
	if s == nil {
		return errNotRunning
	}
	if fault := e.healthOf(s); fault != "" {
		return errors.New(fault)
	}
	return nil
}

// Describe implements [prometheus.Collector].
func (e *Engine) Describe(out chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{readyDesc, damagedDesc, diskDesc, diskFreeDesc, droppedDesc} {
		out <- desc
	}
}

// Collect implements [prometheus.Collector]. It also works while the node does not serve.
func (e *Engine) Collect(out chan<- prometheus.Metric) {
	out <- boolGauge(readyDesc, e.CheckHealth() == nil)
	out <- boolGauge(damagedDesc, e.Damaged())
	out <- prometheus.MustNewConstMetric(droppedDesc, prometheus.CounterValue, float64(e.droppedAppends.Load()))
	if size, free, err := measureDisk(e.cfg.Dir); err == nil {
		out <- prometheus.MustNewConstMetric(diskDesc, prometheus.GaugeValue, size)
		out <- prometheus.MustNewConstMetric(diskFreeDesc, prometheus.GaugeValue, free)
	}
}

func boolGauge(desc *prometheus.Desc, set bool) prometheus.Metric {
	if set {
		return prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, 1)
	}
	return prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, 0)
}
