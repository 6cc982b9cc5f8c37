package backend

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
)

func newMetrics() (requests *prometheus.CounterVec, durations *prometheus.HistogramVec) {
	requests = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "halley_comet_backend_requests_total", Help: "Requests for the backend, by type and result.",
	}, []string{"type", "result"})
	durations = prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "halley_comet_backend_request_duration_seconds", Help: "How long the backend took, by type.",
	}, []string{"type"})
	for _, kind := range []string{"handshake", "subscribe", "publish", "call"} {
		durations.WithLabelValues(kind)
		for _, result := range []string{"yes", "no", "failed", "busy", "down", "abandoned"} {
			requests.WithLabelValues(kind, result)
		}
	}
	return requests, durations
}

// Collectors returns the metrics.
func (c *Client) Collectors() []prometheus.Collector {
	return []prometheus.Collector{c.requests, c.durations}
}

// record counts the outcome of a question, and logs why it has no clear answer.
func (c *Client) record(kind string, err error) {
	result := "failed"
	switch {
	case err == nil:
		result = "yes"
	case errors.Is(err, ErrRefused):
		result = "no"
	case errors.Is(err, errBusy):
		result = "busy"
	case errors.Is(err, errDown):
		result = "down"
	case errors.Is(err, errAbandoned):
		result = "abandoned"
	}
	c.requests.WithLabelValues(kind, result).Inc()
	if result == "failed" || result == "busy" {
		c.warnings.Log(c.log, zap.WarnLevel, "no clear answer from the backend; others in the same second are only counted",
			zap.String("type", kind), zap.Error(err))
	}
}
