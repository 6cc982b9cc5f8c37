package seti

import (
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/loglimit"
)

// dropReason is the reason why a message or a name was dropped, and a metric label.
type dropReason string

const (
	dropMalformed   dropReason = "malformed"
	dropFull        dropReason = "full"
	dropUnreachable dropReason = "unreachable"
)

var dropTexts = map[dropReason]string{
	dropMalformed:   "a comet has sent a malformed message, or an invalid name of a user",
	dropFull:        "too many users on other comets to track; this comet receives all messages to users",
	dropUnreachable: "a message to a user, or a reply, could not be sent to a comet",
}

// dropCounter counts and logs what is dropped.
type dropCounter struct {
	log    *zap.Logger
	total  *prometheus.CounterVec
	lines  map[dropReason]*loglimit.Limiter
	panics loglimit.Limiter
}

func newDropCounter(log *zap.Logger) *dropCounter {
	d := &dropCounter{log: log, lines: map[dropReason]*loglimit.Limiter{}, total: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "halley_seti_dropped_total", Help: "Messages to users and names of users that were dropped, by reason.",
	}, []string{"reason"})}
	for why := range dropTexts {
		d.lines[why] = new(loglimit.Limiter)
		d.total.WithLabelValues(string(why))
	}
	return d
}

func (d *dropCounter) count(why dropReason, url string) {
	d.total.WithLabelValues(string(why)).Inc()
	d.lines[why].Log(d.log, zap.WarnLevel, dropTexts[why], zap.String("url", url))
}

var descUsers = prometheus.NewDesc("halley_seti_users",
	"Users on this comet (local), and the sum of those on each other comet (remote).", []string{"where"}, nil)

// Collector returns a collector for the metrics.
func (s *Seti) Collector() prometheus.Collector { return prometheus.CollectorFunc(s.collectMetrics) }

func (s *Seti) collectMetrics(ch chan<- prometheus.Metric) {
	s.mu.RLock()
	local, remote := len(s.sessions), 0
	for _, p := range s.peers {
		remote += len(p.users)
	}
	s.mu.RUnlock()
	ch <- prometheus.MustNewConstMetric(descUsers, prometheus.GaugeValue, float64(local), "local")
	ch <- prometheus.MustNewConstMetric(descUsers, prometheus.GaugeValue, float64(remote), "remote")
	s.drops.total.Collect(ch)
}
