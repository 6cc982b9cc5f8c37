package admin

import (
	"runtime"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/halleycomet/halley/internal/program/cli"
)

// NewRegistry returns a registry with these metrics, and those that every program has of its process.
func NewRegistry(own ...prometheus.Collector) *prometheus.Registry {
	registry := prometheus.NewRegistry()
	registry.MustRegister(own...)
	registry.MustRegister(buildInfo(), droppedLogLines(), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return registry
}

func droppedLogLines() prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "halley_log_lines_dropped_total", Help: "Lines of the program's log that were lost, because its reader had stalled or gone.",
	}, func() float64 { return float64(cli.DroppedLogLines()) })
}

// buildInfo returns a metric whose labels identify the running build.
func buildInfo() prometheus.Collector {
	info := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "halley_build_info", Help: "Always 1. The labels are the version of the program and of the Go toolchain that built it.",
		ConstLabels: prometheus.Labels{"version": cli.Version(), "goversion": runtime.Version()},
	})
	info.Set(1)
	return info
}
