package balancer

import (
	"errors"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/loglimit"
	"github.com/halleycomet/halley/internal/net/panicguard"
)

// metrics are the counters of a balancer.
type metrics struct {
	// requests counts what comets answered, by comet, reason of route and class of the
	// status.
	requests *prometheus.CounterVec
	// The durations of requests, polls and tunnels, by comet.
	requestSeconds, pollSeconds, tunnelSeconds *prometheus.HistogramVec
	// messages counts messages that passed through tunnels, by comet.
	messages *prometheus.CounterVec
	// unknown counts polls whose session their comet did not know, by comet.
	unknown *prometheus.CounterVec
	// truncated counts answers that broke off, by comet.
	truncated *prometheus.CounterVec
	// answered counts what the balancer answered itself, by reason.
	answered *prometheus.CounterVec
	// reroutes counts requests that were sent again or elsewhere, by reason.
	reroutes *prometheus.CounterVec
	// refused counts requests that were refused as malformed or over a limit, by reason.
	refused *prometheus.CounterVec
	// closedTunnels counts tunnels that the balancer ended, by reason.
	closedTunnels *prometheus.CounterVec
	// reattachedSockets counts WebSockets that stayed open when their comet was lost or left, by reason.
	reattachedSockets *prometheus.CounterVec
	// tunnels is the number of open tunnels, held the number of requests awaiting a comet's answer, and
	// waiting the number that cannot be served yet.
	tunnels, held, waiting prometheus.Gauge
	// hangups counts clients that went away while their request waited.
	hangups prometheus.Counter
	// queueResults counts requests that found their comet at a limit, by comet and how that
	// ended; queueSeconds is the time for which they waited, by comet.
	queueResults *prometheus.CounterVec
	queueSeconds *prometheus.HistogramVec
	// transitions counts state changes, by comet, new state and reason. faults counts failures seen by
	// requests, by comet and kind. spared counts ejections suppressed because too many comets failed, by
	// comet and reason.
	transitions, faults, spared *prometheus.CounterVec
	// handshakes counts clients' handshakes by comet and result; handshakeSeconds is how long they took, by comet.
	handshakes       *prometheus.CounterVec
	handshakeSeconds *prometheus.HistogramVec
	// moved counts clients moved off draining comets, by comet and method. leftToExpire counts their old
	// sessions that were left to expire.
	moved        *prometheus.CounterVec
	leftToExpire prometheus.Counter
	// learnt counts what happened to sessions that are learnt, by event (learnt, hit,
	// miss, evicted, expired, unreadable).
	learnt *prometheus.CounterVec
	// checks counts checks, by comet and result (ok, refused, failed).
	checks *prometheus.CounterVec

	mu sync.Mutex
	// Guarded by mu.
	byName map[string]*cometCounts // of the comets that are not gone
}

// Histogram buckets in seconds, for ordinary requests, held polls, queue waits and tunnel lifetimes.
var (
	requestBuckets = []float64{0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10}
	pollBuckets    = []float64{0.01, 0.1, 1, 5, 10, 20, 31, 61, 121}
	queueBuckets   = []float64{0.001, 0.01, 0.1, 0.5, 1, 2.5, 5, 10}
	tunnelBuckets  = []float64{1, 10, 60, 600, 3600, 6 * 3600, 24 * 3600}
)

func newMetrics() *metrics {
	counters := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "halley", Subsystem: "balancer", Name: name, Help: help,
		}, labels)
	}
	gauge := func(name, help string) prometheus.Gauge {
		return prometheus.NewGauge(prometheus.GaugeOpts{
			Namespace: "halley", Subsystem: "balancer", Name: name, Help: help,
		})
	}
	histograms := func(name, help string, bounds []float64, labels ...string) *prometheus.HistogramVec {
		return prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Namespace: "halley", Subsystem: "balancer", Name: name, Help: help, Buckets: bounds,
		}, labels)
	}
	return &metrics{
		requests:       counters("requests_total", "Requests that a server responded to, by the reason for choosing the server and by status class.", "comet", "reason", "status"),
		requestSeconds: histograms("request_seconds", "Time until the server began its response, by kind of request. Polls are not included.", requestBuckets, "comet", "kind"),
		pollSeconds:    histograms("poll_seconds", "Duration of requests with a /meta/connect, which servers hold.", pollBuckets, "comet"),
		tunnelSeconds:  histograms("tunnel_seconds", "Lifetime of closed WebSockets.", tunnelBuckets, "comet"),
		messages:       counters("tunnel_messages_total", "WebSocket messages in both directions.", "comet"),
		unknown: counters("unknown_sessions_total", "Polls that got the Bayeux error 402 because the server does not know "+
			"the session. Compressed responses are not inspected.", "comet"),
		truncated:        counters("cut_answers_total", "Responses that ended before their body was complete.", "comet"),
		answered:         counters("answered_total", "Requests that the balancer responded to itself, by reason.", "reason"),
		reroutes:         counters("reroutes_total", "Requests sent again, to the same or another server, by reason.", "reason"),
		refused:          counters("refused_total", "Requests refused as malformed or over a limit, by reason.", "reason"),
		closedTunnels:    counters("tunnels_closed_total", "WebSockets closed by the balancer, by reason.", "reason"),
		queueResults:     counters("queue_ends_total", "Requests whose server had reached a limit, by result.", "comet", "result"),
		queueSeconds:     histograms("queue_seconds", "Time that requests spent queued for a server that had reached a limit.", queueBuckets, "comet"),
		transitions:      counters("comet_transitions_total", "Changes of a server's state, by new state and reason.", "comet", "state", "reason"),
		faults:           counters("faults_total", "Failures of a server seen by requests, by kind.", "comet", "fault"),
		spared:           counters("spared_total", "Ejections suppressed for want of a witness, or by max-ejected.", "comet", "reason"),
		handshakes:       counters("comet_handshakes_total", "Handshakes of clients at a server, by result.", "comet", "result"),
		handshakeSeconds: histograms("comet_handshake_seconds", "Time until a server replied to a handshake. A timeout counts as 5 s.", requestBuckets, "comet"),
		checks:           counters("checks_total", "Health checks, by result.", "comet", "result"),
		learnt:           counters("learnt_total", "Changes to the sessions remembered by learn-sessions, by kind.", "event"),
		tunnels:          gauge("tunnels", "Open WebSockets."),
		held:             gauge("held", "Requests waiting for a server's response."),
		waiting:          gauge("waiting", "Requests waiting in the balancer for a server, for their turn or for memory."),
		moved:            counters("moved_total", "Clients moved off a draining server, by how they left.", "comet", "how"),
		reattachedSockets: counters("tunnels_moved_total", "WebSockets that stayed open and continued on another server, by the "+
			"reason for leaving the previous server.", "reason"),
		leftToExpire: prometheus.NewCounter(prometheus.CounterOpts{
			Namespace: "halley", Subsystem: "balancer", Name: "moved_left_total",
			Help: "Moved clients whose old session could not be ended. It expires on the old server.",
		}),
		hangups: prometheus.NewCounter(prometheus.CounterOpts{
			Namespace: "halley", Subsystem: "balancer", Name: "hangups_total",
			Help: "Clients that hung up while their request waited.",
		}),
		byName: make(map[string]*cometCounts),
	}
}

func (m *metrics) collectors() []prometheus.Collector {
	return []prometheus.Collector{
		m.requests, m.requestSeconds, m.pollSeconds, m.tunnelSeconds, m.messages, m.unknown, m.truncated,
		m.answered, m.reroutes, m.refused, m.closedTunnels, m.reattachedSockets,
		m.tunnels, m.held, m.waiting, m.hangups, m.checks, m.queueResults, m.queueSeconds,
		m.transitions, m.faults, m.spared, m.learnt, m.handshakes, m.handshakeSeconds,
		m.moved, m.leftToExpire,
	}
}

// forComet returns the counters for a comet name, creating them if needed.
func (m *metrics) forComet(comet string) *cometCounts {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.byName[comet]
	if c == nil {
		c = newCometCounts(m, comet)
		m.byName[comet] = c
	}
	return c
}

// forgetComet drops what was counted for a comet that is gone, so that names do not pile up.
func (m *metrics) forgetComet(comet string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c := m.byName[comet]; c != nil {
		c.forget()
		delete(m.byName, comet)
	}
	for _, v := range []interface{ DeletePartialMatch(prometheus.Labels) int }{
		m.requests, m.requestSeconds, m.pollSeconds, m.tunnelSeconds, m.messages, m.unknown, m.truncated, m.checks, m.queueResults, m.queueSeconds, m.transitions, m.faults, m.spared,
		m.handshakes, m.handshakeSeconds,
		m.moved,
	} {
		v.DeletePartialMatch(prometheus.Labels{"comet": comet})
	}
}

// acceptMetrics counts the steps that precede a connection's first request.
type acceptMetrics struct {
	// handshakes counts handshakes of clients that speak TLS, by their result.
	handshakes *prometheus.CounterVec
	// proxied counts connections by what became of their PROXY header.
	proxied *prometheus.CounterVec
}

func newAcceptMetrics() *acceptMetrics {
	counters := func(name, help string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "halley", Subsystem: "balancer", Name: name, Help: help,
		}, []string{"result"})
	}
	return &acceptMetrics{
		handshakes: counters("tls_handshakes_total", "TLS handshakes of clients, by result."),
		proxied:    counters("proxy_headers_total", "Connections, by the PROXY protocol header at their start."),
	}
}

func (m *acceptMetrics) collectors() []prometheus.Collector {
	return []prometheus.Collector{m.handshakes, m.proxied}
}

// fastMetrics tell how much goes by the fast path.
type fastMetrics struct {
	// answers counts requests that were answered on the fast path.
	answers prometheus.Counter
	// exitsByReason counts requests that left the fast path, by reason. exits caches its counters.
	exitsByReason *prometheus.CounterVec
	exits         [numExitReasons]prometheus.Counter
}

func newFastMetrics() *fastMetrics {
	m := &fastMetrics{
		answers: prometheus.NewCounter(prometheus.CounterOpts{
			Namespace: "halley", Subsystem: "balancer", Name: "lane_answers_total",
			Help: "Requests served entirely in an event loop, without a goroutine.",
		}),
		exitsByReason: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "halley", Subsystem: "balancer", Name: "lane_exits_total",
			Help: "Requests that an event loop handed to a goroutine, by reason.",
		}, []string{"reason"}),
	}
	for e := exitOther; int(e) < numExitReasons; e++ {
		m.exits[e] = m.exitsByReason.WithLabelValues(e.String())
	}
	return m
}

func (fp *fastPath) collectors() []prometheus.Collector {
	if fp == nil {
		return nil
	}
	return []prometheus.Collector{fp.metrics.answers, fp.metrics.exitsByReason}
}

// panicReporter counts and logs the panics of parsers, each of which has ended one connection.
type panicReporter struct {
	log   *zap.Logger
	count prometheus.Counter
	limit loglimit.Limiter // a client that can cause one can cause many
}

func newPanicReporter(log *zap.Logger) *panicReporter {
	return &panicReporter{log: log, count: prometheus.NewCounter(prometheus.CounterOpts{
		Namespace: "halley", Subsystem: "balancer", Name: "panics_total",
		Help: "Connections that were closed because their parser panicked. Each is a bug in Halley.",
	})}
}

func (r *panicReporter) report(p *panicguard.Panic) {
	r.count.Inc()
	r.limit.Log(r.log, zap.ErrorLevel, "panic in a parser; its connection is closed", zap.Any("panic", p.Value), zap.ByteString("stack", p.Stack))
}

// reportIfPanic reports err if it is a panic.
func (r *panicReporter) reportIfPanic(err error) {
	if p, ok := errors.AsType[*panicguard.Panic](err); ok {
		r.report(p)
	}
}
