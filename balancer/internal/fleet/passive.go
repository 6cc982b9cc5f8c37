package fleet

import (
	"net/netip"
	"sync"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"go.uber.org/zap"
)

// Fault is what a request found wrong with a comet; the metric label.
type Fault string

const (
	// FaultDial: a connection hung, or could not be made. (One that is refused needs no
	// further evidence.)
	FaultDial Fault = "dial"
	// FaultReset: a connection that was new broke before an answer came.
	FaultReset Fault = "reset"
	// FaultBroken: the answer broke off or was invalid.
	FaultBroken Fault = "broken"
	// FaultTimeout: no answer came in time.
	FaultTimeout Fault = "timeout"
	// FaultStatus: the answer was 500, 502, 503 or 504.
	FaultStatus Fault = "status"
	// FaultFirstConnect: a new session has failed; see [Fleet.ReportFailedConnect].
	FaultFirstConnect Fault = "first_connect"
)

// reporter identifies a client that saw a fault, by its address and its session, if any. Each reporter
// counts once.
type reporter struct {
	ip      netip.Addr
	session uint64
}

func (r *RoutingKeys) reporter() reporter {
	w := reporter{ip: r.IP}
	if r.ClientID != "" {
		w.session = hashOf(r.ClientID)
	}
	return w
}

// faultReports lists the clients that recently saw a fault at one comet.
type faultReports struct {
	mu sync.Mutex
	// Guarded by mu.
	seen []faultReport // by time
}

type faultReport struct {
	reporter
	at time.Time
}

// add records a reporter and reports whether there are now enough, in which case the list is reset. One
// address supplies at most half of those needed, since a single client can claim many sessions.
func (f *faultReports) add(w reporter, now time.Time, need int, window time.Duration) (enough bool) {
	if need <= 0 {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	kept, same := f.seen[:0], 0
	for _, s := range f.seen {
		if now.Sub(s.at) > window || s.reporter == w {
			continue
		}
		if s.ip == w.ip {
			same++
		}
		kept = append(kept, s)
	}
	f.seen = kept
	if same >= max(1, need/2) {
		return false
	}
	f.seen = append(f.seen, faultReport{w, now})
	if len(f.seen) < need {
		return false
	}
	f.seen = nil
	return true
}

func (f *faultReports) clear() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.seen = nil
}

// IsOfFurtherPath reports whether a request's fault concerns only an endpoint other than the first.
func (f Fault) IsOfFurtherPath(r *RoutingKeys) bool {
	return r.FurtherPath && f != "" && f != FaultDial
}

// ReportFault records a fault that a request saw at c, and ignores an empty one. Once enough clients have
// seen a fault, c becomes suspect and is checked at once.
func (f *Fleet) ReportFault(c *Comet, what Fault, r *RoutingKeys) {
	if what == "" {
		return
	}
	c = c.Current()
	c.counts.CountFault(what)
	if what.IsOfFurtherPath(r) {
		return
	}
	c.NoteFailed(KindBayeux)
	if r.beginsSession() && what != FaultDial {
		return // a check cannot tell whether handshakes work, so they have a rule of their own
	}
	s := f.cfg.Settings()
	if !c.IsAlive() || !c.faults.add(r.reporter(), time.Now(), s.PassiveFailures, s.PassiveWindow) {
		return
	}
	f.update(func() {
		switch {
		case c.cond.Base != lifecycle.Healthy: // the checks decide
		case f.mayEject(c, isDownOrSuspect):
			f.suspect(c, lifecycle.CausePassive, zap.String("last", string(what)))
		default:
			f.noteSuppressedEjection(c, lifecycle.CausePassive)
			c.checkNow()
		}
	})
}
