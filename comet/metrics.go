package comet

import (
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
)

// refusalReason is the reason for refusing a request, a frame or a handshake. It is the label "reason" of
// halley_comet_refused_total, and a field in the log.
type refusalReason string

// docs/reference/reasons.md explains these reasons.
const (
	refusedJSON      refusalReason = "json"
	refusedShape     refusalReason = "shape"
	refusedAlone     refusalReason = "handshake_not_alone"
	refusedTooLarge  refusalReason = "too_large"
	refusedHeader    refusalReason = "header_too_large"
	refusedHTTP      refusalReason = "http"
	refusedSlow      refusalReason = "read_timeout"
	refusedMethod    refusalReason = "method"
	refusedTransport refusalReason = "transport"
	refusedCallback  refusalReason = "callback"
	refusedPath      refusalReason = "path"
	refusedOrigin    refusalReason = "origin"
	refusedBinary    refusalReason = "binary_frame"
	refusedFrame     refusalReason = "frame"
	refusedPeerPlain refusalReason = "peer_not_plain"
	refusedPeer      refusalReason = "peer"
	refusedPolicy    refusalReason = "policy"
	refusedLeaving   refusalReason = "leaving"
	refusedCutOff    refusalReason = "cut_off"
	refusedStarting  refusalReason = "starting"
	refusedFull      refusalReason = "sessions"
	refusedDepth     refusalReason = "depth"
	refusedPanic     refusalReason = "panic"
)

// dropReason is the reason for dropping messages of a session, or the limit that ends the session. It is the label
// "reason" of halley_comet_drops_total, and a field in the log. The messages of an ended session have the code of its end.
type dropReason string

const (
	// dropQueueMessages and dropQueueBytes: the queue of the session was full. Config.FullQueue
	// decides whether the session was ended or the message dropped.
	dropQueueMessages dropReason = "queue_messages"
	dropQueueBytes    dropReason = "queue_bytes"
	// dropUnackedMessages and dropUnackedBytes: the same, and part of the queue had been sent but
	// not acknowledged.
	dropUnackedMessages dropReason = "unacked_messages"
	dropUnackedBytes    dropReason = "unacked_bytes"
	// dropTotalBytes: the queues of all sessions together were full, and this one was the largest.
	dropTotalBytes dropReason = "total_bytes"
	// dropHeldBytes: the message was for a subscribe that had been confirmed early, and the memory of all holds was full.
	dropHeldBytes dropReason = "held_bytes"
	// dropTooLarge: the message was larger than its receiver accepts. Another comet announces its limit in its
	// handshake. A client reveals it by closing its WebSocket with 1009. See mustEndLinkFor and endForTooLarge for which sessions end.
	dropTooLarge dropReason = "too_large"
	// dropUnreadable: Faye's client or a CometD server cannot take the message's channel, or that server's JSON parser
	// fails on it. The session continues.
	dropUnreadable dropReason = "unreadable"
)

// stats are the metrics of a comet, all under halley_comet_.
type stats struct {
	registry *registry // its sessions are counted on each scrape

	sessions, sockets                           prometheus.GaugeFunc
	handshakes, connects, publishes, deliveries prometheus.Counter
	panics                                      prometheus.Counter
	errors, refused, drops, cuts                *prometheus.CounterVec
	earlyConfirmations                          *prometheus.CounterVec
	latency                                     *prometheus.HistogramVec
	plainLatency                                prometheus.Observer    // saves each publish a lookup
	optional                                    []prometheus.Collector // those of features that are turned on
}

func newStats(r *registry) *stats {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Namespace: "halley", Subsystem: "comet", Name: name, Help: help})
	}
	vec := func(name, help, label string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Namespace: "halley", Subsystem: "comet", Name: name, Help: help}, []string{label})
	}
	gauge := func(name, help string, value func() float64) prometheus.GaugeFunc {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Namespace: "halley", Subsystem: "comet", Name: name, Help: help}, value)
	}
	latency := prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Namespace: "halley", Subsystem: "comet", Name: "publish_seconds",
		Help:    "Time until a client's message was queued for all subscribers (plain) or the store had answered (durable).",
		Buckets: []float64{.00001, .00003, .0001, .0003, .001, .003, .01, .03, .1, .3, 1, 3, 10},
	}, []string{"kind"})
	return &stats{
		registry:     r,
		latency:      latency,
		plainLatency: latency.WithLabelValues("plain"),
		sessions:     gauge("sessions", "Client sessions. Other comets are not counted.", func() float64 { return float64(r.numClients()) }),
		sockets: gauge("websockets", "Open WebSockets, including those of other comets.", func() float64 {
			r.mu.RLock()
			defer r.mu.RUnlock()
			return float64(len(r.sockets))
		}),
		handshakes: counter("handshakes_total", "Handshakes accepted."),
		connects:   counter("connects_total", "/meta/connect messages accepted."),
		publishes:  counter("publishes_total", "Messages accepted from clients on broadcast and service channels."),
		deliveries: counter("deliveries_total", "Copies of messages put into the queues of sessions."),
		panics:     counter("panics_total", "Internal errors that ended one request or connection."),
		errors:     vec("errors_total", "Unsuccessful replies, by error.", "error"),
		refused:    vec("refused_total", "Requests and frames refused, by reason.", "reason"),
		drops:      vec("drops_total", "Messages that were queued but not delivered, by reason.", "reason"),
		cuts:       vec("cuts_total", "Sessions that the comet ended, by reason.", "reason"),
		earlyConfirmations: vec("early_confirmations_total",
			"Subscribes that could not wait for the backend's decision, by whether they were confirmed with their messages held, or refused.", "held"),
	}
}

func (s *stats) allCollectors() []prometheus.Collector {
	return append([]prometheus.Collector{
		s.sessions, s.sockets, s.handshakes, s.connects, s.publishes, s.deliveries, s.panics, s.errors, s.refused, s.drops, s.cuts, s.latency,
		s.earlyConfirmations,
	}, s.optional...)
}

// Describe implements [prometheus.Collector].
func (s *stats) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{sessionsDesc, heldDesc, messagesDesc, bytesDesc} {
		ch <- d
	}
	for _, c := range s.allCollectors() {
		c.Describe(ch)
	}
}

// Collect implements [prometheus.Collector].
func (s *stats) Collect(ch chan<- prometheus.Metric) {
	s.takeSessionStats().collect(ch)
	for _, c := range s.allCollectors() {
		c.Collect(ch)
	}
}

// Collector returns a collector for the metrics halley_comet_….
func (s *Server) Collector() prometheus.Collector { return s.stats }

// Sessions returns the number of client sessions, which is the load of this comet. Other comets do
// not count.
func (s *Server) Sessions() int { return s.sessions.numClients() }

// countRefusal counts a refusal and logs it at debug level.
func (s *Server) countRefusal(why refusalReason, fields ...zap.Field) {
	s.stats.refused.WithLabelValues(string(why)).Inc()
	if why == refusedPanic {
		s.stats.panics.Inc()
	}
	if why == refusedTooLarge {
		s.warnTooLarge(fields)
	}
	s.log.Debug("refused", append(fields, zap.String("reason", string(why)))...)
}

// countError counts an unsuccessful reply.
func (s *stats) countError(e bayeux.Error) { s.errors.WithLabelValues(e.Kind()).Inc() }

// sessionStats holds totals over all sessions. They are gathered session by session on each scrape, so
// that delivery does not have to maintain them.
type sessionStats struct {
	byTransport [len(transportNames)]int // clients
	held        int                      // polls
	messages    int                      // in the queues, also of other comets
	bytes       int
}

func newDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(prometheus.BuildFQName("halley", "comet", name), help, labels, nil)
}

var (
	sessionsDesc = newDesc("sessions_by_transport", "Client sessions, by the transport of their last handshake or connect.", "transport")
	heldDesc     = newDesc("held_polls", "/meta/connect requests held over HTTP.")
	messagesDesc = newDesc("queue_messages", "Messages that wait for delivery or acknowledgement.")
	bytesDesc    = newDesc("queue_bytes", "Size of these messages in bytes. A message counts once for each session.")
)

func (s *stats) takeSessionStats() (c sessionStats) {
	for _, session := range s.registry.all() {
		session.addToStats(&c)
	}
	return c
}

func (s *session) addToStats(c *sessionStats) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.peer && s.state.isLive() {
		c.byTransport[s.via]++
	}
	if s.held != nil && s.held.sock == nil {
		c.held++
	}
	c.messages += s.mailbox.Len()
	c.bytes += s.mailbox.Bytes()
}

func (c sessionStats) collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value int, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(value), labels...)
	}
	for via, n := range c.byTransport {
		gauge(sessionsDesc, n, transport(via).String())
	}
	gauge(heldDesc, c.held)
	gauge(messagesDesc, c.messages)
	gauge(bytesDesc, c.bytes)
}
