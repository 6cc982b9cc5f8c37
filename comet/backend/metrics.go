package backend

import (
	"errors"
	"fmt"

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

// recordOutcome counts the outcome of a question, and logs why it has no clear answer. It leaves out the body, which may
// repeat a cookie.
func (c *Client) recordOutcome(q question, r response, err error) {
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
	c.requests.WithLabelValues(q.kind, result).Inc()
	if result == "yes" || result == "no" || result == "down" {
		return
	}
	fields := []zap.Field{zap.String("type", q.kind), zap.Error(err)}
	if o, ok := q.data.(operation); ok {
		fields = append(fields, shortField("user", string(o.User)), shortField("channel", o.Channel))
	}
	if result != "failed" {
		c.waits.Log(c.log, zap.WarnLevel, "request ran out of time behind other requests to the backend", fields...)
		return
	}
	if r.status != 0 {
		fields = append(fields, zap.Int("status", r.status), shortField("content_type", r.mediaType), zap.Int("bytes", len(r.body)))
	}
	c.warnings.Log(c.log, zap.WarnLevel, "backend request failed", fields...)
}

func shortField(name, text string) zap.Field { return zap.String(name, fmt.Sprintf("%.200s", text)) }
