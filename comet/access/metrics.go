package access

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/halleycomet/halley/comet/backend"
	"github.com/halleycomet/halley/internal/files"
)

// denialReason is the reason for refusing a handshake. It is a metric label and a field in the log.
type denialReason string

const (
	// deniedMissing: the client has sent neither a token nor a user's cookie, and anonymous clients are not accepted.
	deniedMissing denialReason = "missing"
	// deniedTooLong: the token has more than MaxToken bytes, or the cookie more than 4,096.
	deniedTooLong denialReason = "too_long"
	// deniedMalformed: the token is not a JWT that this package understands.
	deniedMalformed denialReason = "malformed"
	// deniedAlgorithm: the signature algorithm fits none of the keys. This includes "none".
	deniedAlgorithm denialReason = "algorithm"
	// deniedKey: the token names an unknown key.
	deniedKey denialReason = "key"
	// deniedSignature: the signature is wrong.
	deniedSignature denialReason = "signature"
	// deniedExpired: the token has expired (exp).
	deniedExpired denialReason = "expired"
	// deniedNotYet: the token is not valid yet (nbf).
	deniedNotYet denialReason = "not_yet"
	// deniedEndless: the token has no exp, which is required.
	deniedEndless denialReason = "endless"
	// deniedIssuer: the token has a different issuer (iss), or none.
	deniedIssuer denialReason = "issuer"
	// deniedAudience: the token is for another audience (aud), or for none.
	deniedAudience denialReason = "audience"
	// deniedKeysPending: the token cannot be checked until the keys have been fetched from their URL, or its key has been
	// withdrawn and may return. The client is advised to handshake again.
	deniedKeysPending denialReason = "keys_pending"
	// deniedOrigin: the client has no token, and its cookie does not count; see [comet.Message.OriginChecked].
	deniedOrigin denialReason = "origin"
	// deniedCookie: the backend has refused the cookie.
	deniedCookie denialReason = "cookie"
	// deniedUnavailable: the backend has not said whose the cookie is. The client is advised to handshake again.
	deniedUnavailable denialReason = backend.Unavailable
)

var denials = []denialReason{
	deniedMissing, deniedTooLong, deniedMalformed, deniedAlgorithm, deniedKey, deniedSignature,
	deniedExpired, deniedNotYet, deniedEndless, deniedIssuer, deniedAudience, deniedKeysPending,
	deniedOrigin, deniedCookie, deniedUnavailable,
}

// MaxToken is the maximum size of a token, in bytes. One with the 200 groups that Microsoft Entra may list has 11 KiB.
const MaxToken = 16 << 10

type stats struct {
	denied    *prometheus.CounterVec
	forbidden *prometheus.CounterVec
	renewals  *prometheus.CounterVec
	expired   prometheus.Counter
}

func newStats() *stats {
	s := &stats{
		denied: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "halley_comet_access_refused_handshakes_total", Help: "Handshakes refused because of their token, by reason."}, []string{"reason"}),
		forbidden: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "halley_comet_access_denied_operations_total", Help: "Operations that no rule allows, by operation and reason."}, []string{"operation", "reason"}),
		renewals: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "halley_comet_access_token_renewals_total", Help: "New tokens within a session, by result: ok, or the reason of the refusal."}, []string{"result"}),
		expired: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "halley_comet_access_expired_tokens_total", Help: "Sessions ended because their token expired."}),
	}
	for _, why := range denials {
		s.denied.WithLabelValues(string(why))
	}
	for _, op := range operations {
		for _, why := range reasons[:len(reasons)-1] {
			s.forbidden.WithLabelValues(string(op), string(why))
		}
	}
	s.forbidden.WithLabelValues(string(Publish), string(OverLimit))
	s.renewals.WithLabelValues("ok")
	return s
}

var reloads = prometheus.NewDesc("halley_comet_access_reloads_total",
	"Reloads of changed files, by file and result.", []string{"file", "result"}, nil)

// lastReloadSuccess tells what the counter cannot: a broken file counts once, and restoring it does not count at all.
var lastReloadSuccess = prometheus.NewDesc("halley_comet_access_last_reload_success",
	"0 while a changed file cannot be used or the keys cannot be fetched, else 1.", []string{"file"}, nil)

// Collector returns a collector for the metrics.
func (p *Policy) Collector() prometheus.Collector { return collector{p} }

type collector struct{ policy *Policy }

func (c collector) parts() []prometheus.Collector {
	return []prometheus.Collector{c.policy.stats.denied, c.policy.stats.forbidden, c.policy.stats.renewals, c.policy.stats.expired}
}

// Describe is for prometheus.
func (c collector) Describe(out chan<- *prometheus.Desc) {
	for _, part := range c.parts() {
		part.Describe(out)
	}
	out <- reloads
	out <- lastReloadSuccess
}

// Collect is for prometheus.
func (c collector) Collect(out chan<- prometheus.Metric) {
	for _, part := range c.parts() {
		part.Collect(out)
	}
	if r := c.policy.provider; r != nil {
		collectReloads(out, "keys", float64(r.succeeded.Load()), float64(r.failed.Load()), r.failing.Load())
	}
	for name, files := range map[string]*files.Watcher{"keys": c.policy.keyFile, "rules": c.policy.ruleFile} {
		if files == nil {
			continue
		}
		ok, failed := files.Counts()
		collectReloads(out, name, float64(ok), float64(failed), files.Failing())
	}
}

func collectReloads(out chan<- prometheus.Metric, file string, ok, failed float64, isFailing bool) {
	success := 1.0
	if isFailing {
		success = 0
	}
	out <- prometheus.MustNewConstMetric(reloads, prometheus.CounterValue, ok, file, "ok")
	out <- prometheus.MustNewConstMetric(reloads, prometheus.CounterValue, failed, file, "failed")
	out <- prometheus.MustNewConstMetric(lastReloadSuccess, prometheus.GaugeValue, success, file)
}
