package admin

import (
	"runtime"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/halleycomet/halley/internal/program/cli"
)

// BuildInfo returns a metric whose labels identify the running build.
func BuildInfo() prometheus.Collector {
	info := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "halley_build_info", Help: "Always 1. The labels are the version of the program and of the Go toolchain that built it.",
		ConstLabels: prometheus.Labels{"version": cli.Version(), "goversion": runtime.Version()},
	})
	info.Set(1)
	return info
}
