package jetstream

import (
	"context"
	"time"

	js "github.com/nats-io/nats.go/jetstream"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/halleycomet/halley/internal/store/natslog"
)

// gauges describe the log as its leader sees it.
var gauges = []struct {
	desc  *prometheus.Desc
	value func(*js.StreamInfo) float64
}{
	{newDesc("bytes", "Size of the log."), func(i *js.StreamInfo) float64 { return float64(i.State.Bytes) }},
	{newDesc("max_bytes", "The log's limit on size."), func(i *js.StreamInfo) float64 { return float64(i.Config.MaxBytes) }},
	{newDesc("age_seconds", "Age of the log's oldest message."), func(i *js.StreamInfo) float64 { return oldestAge(i).Seconds() }},
	{newDesc("max_age_seconds", "The log's limit on age."), func(i *js.StreamInfo) float64 { return i.Config.MaxAge.Seconds() }},
	{newDesc("nodes_missing", "Nodes that the store's leader does not hear from."), func(i *js.StreamInfo) float64 { return float64(natslog.CountMissingNodes(i)) }},
}

func newDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("halley_comet_store_"+name, help, nil, nil)
}

// Describe implements [prometheus.Collector].
func (s *Store) Describe(out chan<- *prometheus.Desc) {
	if engine, ok := s.cfg.Engine.(prometheus.Collector); ok {
		engine.Describe(out)
	}
	for _, g := range gauges {
		out <- g.desc
	}
}

// Collect implements [prometheus.Collector], with the metrics of an embedded engine. It asks the store, for a second at
// most, and leaves the log's gauges out if there is no answer.
func (s *Store) Collect(out chan<- prometheus.Metric) {
	if engine, ok := s.cfg.Engine.(prometheus.Collector); ok {
		engine.Collect(out)
	}
	conn, err := s.connection()
	if err != nil {
		return
	}
	info, err := s.streamInfo(context.Background(), conn)
	if err != nil {
		return
	}
	for _, g := range gauges {
		out <- prometheus.MustNewConstMetric(g.desc, prometheus.GaugeValue, g.value(info.StreamInfo))
	}
}

// oldestAge goes by the store's clock, as the limit on age does.
func oldestAge(info *js.StreamInfo) time.Duration {
	if info.State.Msgs == 0 {
		return 0
	}
	return max(0, info.TimeStamp.Sub(info.State.FirstTime))
}
