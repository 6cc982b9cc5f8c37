package balancer

import (
	"errors"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/limit"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/bayeux"
)

// queueResult is how the waiting for room at a comet ended; the metric label.
type queueResult string

const (
	// queueGranted: there was room in time.
	queueGranted queueResult = "granted"
	// queueFull: the queue was full.
	queueFull queueResult = "queue_full"
	// queueTimedOut: there was no room within Limits.QueueTime.
	queueTimedOut queueResult = "queue_timeout"
	// queueDiverted: a handshake, which went to another comet instead.
	queueDiverted queueResult = "aside"
	// queueCometDown: the comet went down meanwhile.
	queueCometDown queueResult = "down"
	// queueClientGone: the client hung up meanwhile.
	queueClientGone queueResult = "gone"
	// queueStopping: the balancer stops.
	queueStopping queueResult = "stopping"
)

// connUse is what a request uses its connection for.
func (rq *request) connUse() limit.Use {
	switch {
	case rq.Upgrade:
		return limit.ForTunnel
	case rq.out.Held && !rq.isAnsweredAtOnce():
		return limit.ForPoll
	}
	return limit.ForRequest
}

// isAnsweredAtOnce reports whether the comet will answer a request at once despite its connect, because the connect
// is batched with other messages or asks for a timeout of 0. The fast path does not check this.
func (rq *request) isAnsweredAtOnce() bool {
	if len(rq.messages) == 0 {
		return false
	}
	a, ok := bayeux.ParseAdvice(rq.connectMessage().Advice)
	return len(rq.messages) > 1 || (ok && a.Timeout == 0)
}

// acquirePermit takes a permit to use the comet. If there is none, a handshake goes
// to another comet, if one takes new sessions; everything else queues until there is
// room or Limits.QueueTime is over. The failure says what became of it then.
func (b *Balancer) acquirePermit(rq *request, d fleet.Decision) (limit.Permit, *upstream.Failure) {
	c, use := d.Comet.Current(), rq.connUse()
	if rq.beginsSession() {
		if fail := b.checkRoomForSession(c); fail != nil {
			return limit.Permit{}, fail
		}
	}
	to := resourcesOf(c)
	if p, ok := to.permits.TryAcquire(use); ok {
		return p, nil
	}
	b.fleet.ReportFull(c, to.permits.Conns())
	ended := func(how queueResult, stage upstream.Stage, err error) (limit.Permit, *upstream.Failure) {
		to.counts.incCounter(b.metrics.queueResults, string(how))
		return limit.Permit{}, &upstream.Failure{Stage: stage, Err: err}
	}
	if other, found := b.pickOtherComet(rq, d); found && other.Comet.LetsUsersIn() && !other.Comet.Is(Full) {
		return ended(queueDiverted, upstream.Diverted, errAtLimit)
	}
	w, ok := to.permits.Enqueue(use)
	if !ok {
		return ended(queueFull, upstream.QueueFull, errAtLimit)
	}
	rq.wait.aged = true
	p, how := b.waitInQueue(rq, c, w)
	to.counts.queued.Observe(time.Since(w.Since).Seconds())
	switch how {
	case queueTimedOut:
		return ended(how, upstream.QueueTimeout, errAtLimit)
	case queueClientGone:
		return ended(how, upstream.ClientGone, upstream.ErrInterrupted)
	case queueStopping:
		return ended(how, upstream.PollEnded, upstream.ErrInterrupted)
	case queueCometDown:
		return ended(how, upstream.QueueDown, upstream.ErrInterrupted)
	}
	to.counts.incCounter(b.metrics.queueResults, string(how))
	return p, nil
}

var errAtLimit = errors.New("the server has reached its limit")

// waitInQueue waits in a comet's queue. A poll stops waiting when its client hangs up or the balancer stops;
// other requests get the stop time to finish.
func (b *Balancer) waitInQueue(rq *request, c *fleet.Comet, w *limit.PermitWaiter) (limit.Permit, queueResult) {
	rq.out.Worker.Blocking()
	timer := time.NewTimer(rq.conf.Limits.QueueTime)
	defer timer.Stop()
	var gone, stopping <-chan struct{}
	if rq.out.Held {
		rq.out.Watcher.Begin()
		gone, stopping = rq.out.Watcher.Done(), b.stopping
	}
	end := queueTimedOut
	select {
	case <-w.Ready:
		end = queueCometDown
	case <-timer.C:
	case <-gone:
		end = queueClientGone
	case <-stopping:
		end = queueStopping
	}
	p, granted := resourcesOf(c).permits.Dequeue(w)
	switch {
	case !granted:
		return limit.Permit{}, end
	case end == queueClientGone || end == queueStopping:
		p.Release()
		return limit.Permit{}, end
	}
	return p, queueGranted // even if the timer has just fired
}
