package fleet

import (
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"go.uber.org/zap"
)

// HandshakeResult is how a client's handshake has ended at a server; the metric label.
type HandshakeResult string

const (
	// HandshakeUnknown: the client left first, or the reply could not be read. It is not counted.
	HandshakeUnknown HandshakeResult = ""
	// HandshakeAccepted: the server has created a session.
	HandshakeAccepted HandshakeResult = "accepted"
	// HandshakeDenied: the server has turned the client away, which may be the client's fault.
	HandshakeDenied HandshakeResult = "denied"
	// HandshakeError: the server has reported an error of its own, or broken the connection.
	HandshakeError HandshakeResult = "error"
	// HandshakeTimeout: there was no reply within handshakeTimeout.
	HandshakeTimeout HandshakeResult = "timeout"
)

// HandshakeResults are those that are counted.
var HandshakeResults = [...]HandshakeResult{HandshakeAccepted, HandshakeDenied, HandshakeError, HandshakeTimeout}

// handshakeTimeout is half of the time after which CometD's clients give up. The handshake itself goes on.
const handshakeTimeout = 5 * time.Second

// Handshake is a client's handshake that a server has been sent.
type Handshake struct {
	fleet  *Fleet
	server *Comet
	client uint64
	began  time.Time
	timer  *time.Timer
}

// BeginHandshake starts to time a handshake. client is any number that tells its client from others.
func (f *Fleet) BeginHandshake(c *Comet, client uint64) *Handshake {
	h := &Handshake{fleet: f, server: c, client: client, began: time.Now()}
	c.Current().handshakeSentAt.Store(h.began.UnixNano())
	h.timer = time.AfterFunc(handshakeTimeout, func() { f.update(func() { f.recordHandshake(h, HandshakeTimeout) }) })
	return h
}

// End records the result, unless the handshake has timed out or ended before. The receiver may be nil.
func (h *Handshake) End(result HandshakeResult) {
	if h == nil {
		return
	}
	isFirstResult := h.timer.Stop()
	if result == HandshakeUnknown {
		return
	}
	h.fleet.update(func() {
		if c := h.server.Current(); result == HandshakeAccepted { // however late, it shows that the server lives
			c.handshakes.lastSession = time.Now()
			c.NoteBayeux()
		}
		if isFirstResult {
			h.fleet.recordHandshake(h, result)
		}
	})
}

// recordHandshake records a result and acts on it. The caller holds mu.
func (f *Fleet) recordHandshake(h *Handshake, result HandshakeResult) {
	c := h.server.Current()
	c.counts.CountHandshake(result, time.Since(h.began))
	if !c.IsAlive() {
		return
	}
	c.handshakes.add(h, result, f.cfg.Settings().PassiveFailures)
	c.Load.unsuccessful.Store(int32(c.handshakes.counts.unsuccessfulPercent()))
	if result == HandshakeAccepted && c.cond.Avoided && !h.began.Before(c.trial.changedAt) {
		f.stopAvoiding(c, lifecycle.CauseHandshakesRecovered)
	}
	f.judgeHandshakes()
}

// reviewHandshakes does what depends on time rather than on a new result. It follows each check. The caller holds mu.
func (f *Fleet) reviewHandshakes(c *Comet) {
	c.handshakes.expire()
	c.Load.unsuccessful.Store(int32(c.handshakes.counts.unsuccessfulPercent()))
	if c.cond.Avoided || len(c.handshakes.streak) > 0 {
		f.judgeHandshakes()
	}
	before := c.deniesTooMany
	c.deniesTooMany = f.deniesFarMoreThanPeers(c)
	if c.deniesTooMany && !before {
		f.cfg.Log.Warn("comet denies far more handshakes than the others; compare their keys, rules and clocks", zap.String("comet", c.Name),
			zap.Int("denied", c.handshakes.counts.Denied), zap.Int("handshakes", c.handshakes.counts.Total()))
	}
}

const (
	// minCompared is how many handshakes a server, and its peers together, need before their denials are compared.
	minCompared = 10
	// denialGap is by how many percentage points a server's denials must exceed those of its peers for a warning.
	denialGap = 40
)

func (f *Fleet) deniesFarMoreThanPeers(c *Comet) bool {
	own := c.handshakes.counts
	if own.Denied < minCompared {
		return false
	}
	var denied, total int
	for _, peer := range f.comets {
		if peer != c {
			denied += peer.handshakes.counts.Denied
			total += peer.handshakes.counts.Denied + peer.handshakes.counts.Accepted
		}
	}
	return total >= minCompared && percent(own.Denied, own.Total()) >= percent(denied, total)+denialGap
}
