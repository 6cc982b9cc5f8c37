package fleet

import (
	"sync/atomic"
	"time"
)

const (
	// servedMemory is how long a response to a user shows that a server works.
	servedMemory = 10 * time.Second
	// failureMemory is how long users' failures count against a server that gets no further chance. It is then tried again.
	failureMemory = time.Minute
)

// traffic is what users have experienced with one kind of request at a server that fails its checks. Nothing is recorded while
// it passes them, because a write on the path of each request would be costly.
type traffic struct {
	servedAt, failedAt atomic.Int64 // in Unix nanoseconds; 0 never
}

func isWithin(d time.Duration, at *atomic.Int64) bool {
	nanos := at.Load()
	return nanos != 0 && time.Since(time.Unix(0, nanos)) < d
}

func (t *traffic) isServed() bool  { return isWithin(servedMemory, &t.servedAt) }
func (t *traffic) hasFailed() bool { return isWithin(failureMemory, &t.failedAt) }

// hasFailedLast reports whether the latest user's request has failed.
func (t *traffic) hasFailedLast() bool { return t.hasFailed() && t.failedAt.Load() > t.servedAt.Load() }

// RefusesChecks reports whether the server's Bayeux endpoint has begun to answer the checks with an error. Only then is
// a user's 404 a failure of the server.
func (c *Comet) RefusesChecks() bool { return c.refusesChecks.Load() }

// FailsChecks reports whether the server's latest check has failed. Only then are NoteServed and NoteFailed of use.
func (c *Comet) FailsChecks() bool { return c.assessment().failsChecks }

// ServesDespiteChecks reports whether the server has lately served a user while it was failing its checks.
func (c *Comet) ServesDespiteChecks() bool {
	return c.traffic[KindBayeux].isServed() || c.traffic[KindAppRequest].isServed()
}

// NoteServed records that the server has served a user's Bayeux request or application request.
func (c *Comet) NoteServed(k Kind) {
	if c.FailsChecks() {
		c.traffic[k].servedAt.Store(time.Now().UnixNano())
	}
}

// NoteFailed records that such a request got a server error, or no response.
func (c *Comet) NoteFailed(k Kind) {
	if c.FailsChecks() {
		c.traffic[k].failedAt.Store(time.Now().UnixNano())
	}
}

// ReportNotFound is called when a user has got status 404 from the endpoint that the checks test. A client can provoke that,
// so unless the checks are refused too, it only brings the next check forward, at most once in their interval.
func (f *Fleet) ReportNotFound(c *Comet) {
	if c.RefusesChecks() {
		c.NoteFailed(KindBayeux)
		return
	}
	latest := c.checkedEarlyAt.Load()
	isDue := !c.FailsChecks() && time.Since(time.Unix(0, latest)) >= f.cfg.Settings().CheckInterval
	if isDue && c.checkedEarlyAt.CompareAndSwap(latest, time.Now().UnixNano()) {
		c.checkNow()
	}
}

// ReportAppRequest records whether a browser that asked for a whole page got a server error. Unlike other application requests, these
// count also while the server passes its checks: once they have failed for several addresses in a row, visitors do not get in there.
func (f *Fleet) ReportAppRequest(c *Comet, r *RoutingKeys, hasFailed bool) {
	var hasChanged bool
	if hasFailed {
		hasChanged = c.appFailures.add(reporter{ip: r.IP}, time.Now(), f.cfg.Settings().PassiveFailures, failureMemory)
		if hasChanged {
			c.appFailedAt.Store(time.Now().UnixNano())
		}
	} else {
		c.appFailures.clear()
		hasChanged = c.appFailedAt.Swap(0) != 0
	}
	if hasChanged {
		f.update(func() { f.reassess(c) })
	}
}

func (c *Comet) keepsFailingAppRequests() bool { return isWithin(failureMemory, &c.appFailedAt) }

// forgetTraffic is called when the checks show that the server has changed.
func (c *Comet) forgetTraffic() {
	for k := range c.traffic {
		c.traffic[k].servedAt.Store(0)
		c.traffic[k].failedAt.Store(0)
	}
	c.appFailedAt.Store(0)
}

// NoteBayeux records that the server has sent a Bayeux reply, or accepted a WebSocket at the Bayeux path.
func (c *Comet) NoteBayeux() {
	if !c.speaksBayeux.Load() { // this is on the path of each request, where a write would be costly
		c.speaksBayeux.Store(true)
	}
}

// NoteLoginFilter records that the server has asked a check of its Bayeux endpoint for a login.
func (c *Comet) NoteLoginFilter() { c.hasLoginFilter.Store(true) }

// SpeaksBayeux reports whether the server is known to be more than a web server that passes the checks. Behind a login
// filter no check can see a reply, so the filter counts instead, except on a backup: a maintenance page may forbid POST.
func (c *Comet) SpeaksBayeux() bool {
	return c.Gossips || c.speaksBayeux.Load() || (c.hasLoginFilter.Load() && !c.Backup())
}
