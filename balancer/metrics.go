package balancer

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics are the counters of a balancer.
type metrics struct {
	// requests counts what comets answered, by comet, reason of route and class of the
	// status.
	requests *prometheus.CounterVec
	// times, polls and lives are how long requests took, polls were held and tunnels
	// lived, by comet.
	times, polls, lives *prometheus.HistogramVec
	// messages counts messages that passed through tunnels, by comet.
	messages *prometheus.CounterVec
	// unknown counts polls whose session their comet did not know, by comet.
	unknown *prometheus.CounterVec
	// cut counts answers that broke off, by comet.
	cut *prometheus.CounterVec
	// answered counts what the balancer answered itself, by reason.
	answered *prometheus.CounterVec
	// reroutes counts requests that were sent again or elsewhere, by reason.
	reroutes *prometheus.CounterVec
	// refused counts requests that were refused as malformed or over a limit, by reason.
	refused *prometheus.CounterVec
	// closed counts tunnels that the balancer ended, by reason.
	closed *prometheus.CounterVec
	// movedSockets counts WebSockets that stayed open when their comet was lost or left, by reason.
	movedSockets *prometheus.CounterVec
	// tunnels is the number of open tunnels, held the number of requests awaiting a comet's answer, and
	// waiting the number that cannot be served yet.
	tunnels, held, waiting prometheus.Gauge
	// hangups counts clients that went away while their request waited.
	hangups prometheus.Counter
	// queues counts requests that found their comet at a limit, by comet and how that
	// ended; queued is the time for which they waited, by comet.
	queues *prometheus.CounterVec
	queued *prometheus.HistogramVec
	// transitions counts state changes, by comet, new state and reason. faults counts failures seen by
	// requests, by comet and kind. spared counts ejections suppressed because too many comets failed, by
	// comet and reason.
	transitions, faults, spared *prometheus.CounterVec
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
	quickly   = []float64{0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10}
	heldFor   = []float64{0.01, 0.1, 1, 5, 10, 20, 31, 61, 121}
	queuedFor = []float64{0.001, 0.01, 0.1, 0.5, 1, 2.5, 5, 10}
	livesOf   = []float64{1, 10, 60, 600, 3600, 6 * 3600, 24 * 3600}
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
		requests:     counters("requests_total", "Requests answered by a comet, by the reason for choosing it and the class of the status.", "comet", "reason", "status"),
		times:        histograms("request_seconds", "Time until the comet began its answer, by kind of request. Polls are not included.", quickly, "comet", "kind"),
		polls:        histograms("poll_seconds", "Duration of requests with a /meta/connect, which comets hold.", heldFor, "comet"),
		lives:        histograms("tunnel_seconds", "Lifetime of closed WebSockets.", livesOf, "comet"),
		messages:     counters("tunnel_messages_total", "WebSocket messages in both directions.", "comet"),
		unknown:      counters("unknown_sessions_total", "Polls that a comet answered with 402 because it does not know the session. Compressed answers are not inspected.", "comet"),
		cut:          counters("cut_answers_total", "Answers that ended before their body was complete.", "comet"),
		answered:     counters("answered_total", "Requests that the balancer answered itself, by reason.", "reason"),
		reroutes:     counters("reroutes_total", "Requests sent again, to the same or another comet, by reason.", "reason"),
		refused:      counters("refused_total", "Requests refused as malformed or over a limit, by reason.", "reason"),
		closed:       counters("tunnels_closed_total", "WebSockets closed by the balancer, by reason.", "reason"),
		queues:       counters("queue_ends_total", "Requests whose comet had reached a limit, by what became of them.", "comet", "result"),
		queued:       histograms("queue_seconds", "Time that requests spent queued for a comet that had reached a limit.", queuedFor, "comet"),
		transitions:  counters("comet_transitions_total", "Changes of a comet's state, by new state and reason.", "comet", "state", "reason"),
		faults:       counters("faults_total", "Failures of a comet seen by requests, by kind.", "comet", "fault"),
		spared:       counters("spared_total", "Ejections suppressed by max-ejected.", "comet", "reason"),
		checks:       counters("checks_total", "Health checks, by result.", "comet", "result"),
		learnt:       counters("learnt_total", "Changes to the sessions remembered by learn-sessions, by kind.", "event"),
		tunnels:      gauge("tunnels", "Open WebSockets."),
		held:         gauge("held", "Requests waiting for a comet's answer."),
		waiting:      gauge("waiting", "Requests waiting in the balancer for a comet or for their turn."),
		moved:        counters("moved_total", "Clients moved off a draining comet, by how they left.", "comet", "how"),
		movedSockets: counters("tunnels_moved_total", "WebSockets that stayed open and went on with another comet, by the reason for leaving theirs.", "reason"),
		leftToExpire: prometheus.NewCounter(prometheus.CounterOpts{
			Namespace: "halley", Subsystem: "balancer", Name: "moved_left_total",
			Help: "Moved clients whose old session could not be ended. It expires on the old comet.",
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
		m.requests, m.times, m.polls, m.lives, m.messages, m.unknown, m.cut,
		m.answered, m.reroutes, m.refused, m.closed, m.movedSockets,
		m.tunnels, m.held, m.waiting, m.hangups, m.checks, m.queues, m.queued,
		m.transitions, m.faults, m.spared, m.learnt,
		m.moved, m.leftToExpire,
	}
}

// of returns the counters for a comet name, creating them if needed.
func (m *metrics) of(comet string) *cometCounts {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.byName[comet]
	if c == nil {
		c = newCometCounts(m, comet)
		m.byName[comet] = c
	}
	return c
}

// forget drops what was counted for a comet that is gone, so that names do not pile up.
func (m *metrics) forget(comet string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c := m.byName[comet]; c != nil {
		c.forget()
		delete(m.byName, comet)
	}
	for _, v := range []interface{ DeletePartialMatch(prometheus.Labels) int }{
		m.requests, m.times, m.polls, m.lives, m.messages, m.unknown, m.cut, m.checks, m.queues, m.queued, m.transitions, m.faults, m.spared,
		m.moved,
	} {
		v.DeletePartialMatch(prometheus.Labels{"comet": comet})
	}
}

// entryMetrics counts the steps that precede a connection's first request.
type entryMetrics struct {
	// handshakes counts handshakes of clients that speak TLS, by their result.
	handshakes *prometheus.CounterVec
	// proxied counts connections by what became of their PROXY header.
	proxied *prometheus.CounterVec
}

func newEntryMetrics() *entryMetrics {
	counters := func(name, help string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "halley", Subsystem: "balancer", Name: name, Help: help,
		}, []string{"result"})
	}
	return &entryMetrics{
		handshakes: counters("tls_handshakes_total", "TLS handshakes of clients, by result."),
		proxied:    counters("proxy_headers_total", "Connections, by the PROXY protocol header at their start."),
	}
}

func (m *entryMetrics) collectors() []prometheus.Collector {
	return []prometheus.Collector{m.handshakes, m.proxied}
}

// fastMetrics tell how much goes by the fast path.
type fastMetrics struct {
	// answers counts requests that were answered on the fast path.
	answers prometheus.Counter
	// left counts requests that left the fast path, by reason. exits caches its counters.
	left  *prometheus.CounterVec
	exits [exits]prometheus.Counter
}

func newFastMetrics() *fastMetrics {
	m := &fastMetrics{
		answers: prometheus.NewCounter(prometheus.CounterOpts{
			Namespace: "halley", Subsystem: "balancer", Name: "lane_answers_total",
			Help: "Requests served entirely in an event loop, without a goroutine.",
		}),
		left: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "halley", Subsystem: "balancer", Name: "lane_exits_total",
			Help: "Requests that an event loop handed to a goroutine, by reason.",
		}, []string{"reason"}),
	}
	for e := exitOther; int(e) < exits; e++ {
		m.exits[e] = m.left.WithLabelValues(e.String())
	}
	return m
}

func (ls *fastPath) collectors() []prometheus.Collector {
	if ls == nil {
		return nil
	}
	return []prometheus.Collector{ls.metrics.answers, ls.metrics.left}
}
