package balancer

import (
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/shortage"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/internal/loglimit"
)

// When this machine runs out of ports, descriptors or buffers, no comet is at fault, and existing sessions come first.
// Where the limit is known, new sessions stop short of it (checkRoomForSession). If the system refuses a connection all
// the same, new sessions pause (noteShortage), while other requests close idle connections and dial again.

// shortageReporter logs and counts shortages. Its fields are fixed after construction.
type shortageReporter struct {
	log       *zap.Logger
	logLimits map[shortage.Resource]*loglimit.Limiter
	count     *prometheus.CounterVec
}

func newShortageReporter(log *zap.Logger) *shortageReporter {
	r := &shortageReporter{
		log: log, logLimits: make(map[shortage.Resource]*loglimit.Limiter),
		count: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "halley", Subsystem: "balancer", Name: "shortages_total",
			Help: "Connections and new sessions that the balancer's machine lacked the resources for, by resource.",
		}, []string{"resource"}),
	}
	for lack := range shortage.Limits {
		r.logLimits[lack] = &loglimit.Limiter{Every: 10 * time.Second}
		r.count.WithLabelValues(string(lack)) // so that an alert sees the first increase
	}
	return r
}

func (r *shortageReporter) report(lack shortage.Resource, fields ...zap.Field) {
	r.count.WithLabelValues(string(lack)).Inc()
	r.logLimits[lack].Log(r.log, zap.WarnLevel, "this machine is running out of a resource",
		append(fields, zap.String("resource", string(lack)), zap.String("limit", shortage.Limits[lack]))...)
}

// updatePortLimit tells a comet's pool and limiter how many ports there are. The range and the sources may change.
func (b *Balancer) updatePortLimit(res *cometResources) {
	if b.live.connector.Host.Load() != nil {
		return // the network is simulated
	}
	if n := b.countPorts(); n > 0 {
		res.permits.SetPorts(res.pool.SetPortRange(n))
	}
}

// beginsSession reports whether the request is a handshake, or an upgrade that is not known to belong to a session.
func (rq *request) beginsSession() bool {
	if s := rq.wait.socket; s != nil {
		return s.targetSession == ""
	}
	return rq.Kind == fleet.KindBayeux && (rq.Handshake || rq.Upgrade)
}

var errNoRoom = errors.New("the remaining connections are reserved for existing sessions")

// hasRoomForSession reports whether a new session at c leaves the ports and files that existing ones need.
func (b *Balancer) hasRoomForSession(c *fleet.Comet) bool {
	res := resourcesOf(c)
	return res.permits.HasPortForSession() && b.hasFilesForSession() && !res.pool.IsShort()
}

// checkRoomForSession reports the shortage and returns a failure if there is no such room.
func (b *Balancer) checkRoomForSession(c *fleet.Comet) *upstream.Failure {
	res := resourcesOf(c)
	switch {
	case b.hasRoomForSession(c):
		return nil
	case !res.permits.HasPortForSession():
		b.shortages.report(shortage.Ports, zap.String("comet", c.Name), zap.Int64("connections", res.permits.Conns()))
		b.fleet.ReportFull(c, res.permits.Conns())
	case !b.hasFilesForSession():
		b.shortages.report(shortage.Files, zap.Int("connections", b.connLimiter.len()))
	default:
		return &upstream.Failure{Stage: upstream.Full, Err: errNoRoom}
	}
	res.pool.NoteShortage() // or newcomers would take the places of polls that a broadcast has just ended
	return &upstream.Failure{Stage: upstream.Full, Err: errNoRoom}
}

// maxSpareConns is the most connections whose descriptors are kept from new sessions.
const maxSpareConns = 256

// hasFilesForSession reports whether another session leaves descriptors for the requests that clients send beside
// their polls. Idle connections do not count, since they make room.
func (b *Balancer) hasFilesForSession() bool {
	most := int64(b.connLimiter.defaultMax)
	var busy int64
	for _, c := range b.fleet.Snapshot().Comets {
		busy += resourcesOf(c).permits.Conns()
	}
	return most == 0 || busy < most-min(most/10, maxSpareConns)
}

// noteShortage reports a shortage that a request or check of c has met, and keeps new sessions from the comets that it
// affects. It returns those.
func (b *Balancer) noteShortage(c *fleet.Comet, err error) (affected []*fleet.Comet) {
	lack := shortage.Of(err)
	b.shortages.report(lack, zap.String("comet", c.Name), zap.Error(err))
	affected = b.fleet.Snapshot().Comets
	if lack == shortage.Ports || lack == shortage.Sources {
		affected = []*fleet.Comet{c.Current()}
	}
	for _, c := range affected {
		resourcesOf(c).pool.NoteShortage()
		b.fleet.ReportFull(c, resourcesOf(c).permits.Conns())
	}
	return affected
}

// freeIdleConns closes idle connections to comets, for a request that cannot use them but needs what they occupy.
func (b *Balancer) freeIdleConns(comets []*fleet.Comet) {
	for _, c := range comets {
		pool := resourcesOf(c).pool
		pool.FreeIdle()
		if pool.IdleInLoops.Load() > 0 {
			b.fast.closeIdleCometConn(pool)
		}
	}
}
