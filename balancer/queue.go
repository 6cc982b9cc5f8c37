package balancer

import (
	"errors"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/bayeux"
)

// queueEnd is how the waiting for room at a comet ended; the metric label.
type queueEnd string

const (
	// queueGranted: there was room in time.
	queueGranted queueEnd = "granted"
	// queueFull: the queue was full.
	queueFull queueEnd = "queue_full"
	// queueLate: there was no room within Limits.QueueTime.
	queueLate queueEnd = "queue_timeout"
	// queueAside: a handshake, which went to another comet instead.
	queueAside queueEnd = "aside"
	// queueDown: the comet went down meanwhile.
	queueDown queueEnd = "down"
	// queueGone: the client hung up meanwhile.
	queueGone queueEnd = "gone"
	// queueStopping: the balancer stops.
	queueStopping queueEnd = "stopping"
)

// useOf is what a request uses its connection for.
func (rq *request) useOf() use {
	switch {
	case rq.Upgrade:
		return useTunnel
	case rq.out.Held && !rq.brief():
		return usePoll
	}
	return useRequest
}

// brief reports whether the comet will answer a request at once despite its connect, because the connect
// is batched with other messages or asks for a timeout of 0. The fast path does not check this.
func (rq *request) brief() bool {
	if len(rq.messages) == 0 {
		return false
	}
	a, ok := bayeux.ParseAdvice(rq.connect().Advice)
	return len(rq.messages) > 1 || ok && a.Timeout == 0
}

// enter takes a permit of the comet for a request. When there is none, a handshake goes
// to another comet, if one takes new sessions; everything else queues until there is
// room or Limits.QueueTime is over. The failure says what became of it then.
func (b *Balancer) enter(rq *request, d fleet.Decision) (permit, *upstream.Failure) {
	c, use := d.Comet.Current(), rq.useOf()
	to := backendOf(c)
	if s, ok := to.limits.enter(use); ok {
		return s, nil
	}
	b.fleet.Full(c, to.limits.conns.Load())
	ended := func(how queueEnd, s upstream.Stage, err error) (permit, *upstream.Failure) {
		to.counts.add(b.metrics.queues, string(how))
		return permit{}, &upstream.Failure{Stage: s, Err: err}
	}
	if other, found := b.another(rq, d); found && other.Comet.State().Openness() > lifecycle.Full.Openness() {
		return ended(queueAside, upstream.Aside, errAtLimit)
	}
	t, ok := to.limits.queue(use)
	if !ok {
		return ended(queueFull, upstream.QueueFull, errAtLimit)
	}
	rq.waits.late = true
	s, how := b.wait(rq, c, t)
	to.counts.queued.Observe(time.Since(t.since).Seconds())
	switch how {
	case queueLate:
		return ended(how, upstream.QueueTimeout, errAtLimit)
	case queueGone:
		return ended(how, upstream.ClientGone, upstream.ErrWoken)
	case queueStopping:
		return ended(how, upstream.Released, upstream.ErrWoken)
	case queueDown:
		return ended(how, upstream.QueueDown, upstream.ErrWoken)
	}
	to.counts.add(b.metrics.queues, string(how))
	return s, nil
}

var errAtLimit = errors.New("the comet is at a limit of its own")

// wait waits in a comet's queue. A poll stops waiting when its client hangs up or the balancer stops;
// other requests get the stop time to finish.
func (b *Balancer) wait(rq *request, c *fleet.Comet, t *waiter) (permit, queueEnd) {
	rq.out.Worker.Blocking()
	timer := time.NewTimer(rq.conf.Limits.QueueTime)
	defer timer.Stop()
	var gone, stopping <-chan struct{}
	if rq.out.Held {
		rq.out.Watcher.Begin()
		gone, stopping = rq.out.Watcher.Departed(), b.stopping
	}
	end := queueLate
	select {
	case <-t.ready:
		end = queueDown
	case <-timer.C:
	case <-gone:
		end = queueGone
	case <-stopping:
		end = queueStopping
	}
	s, granted := backendOf(c).limits.end(t)
	switch {
	case !granted:
		return permit{}, end
	case end == queueGone || end == queueStopping:
		s.leave()
		return permit{}, end
	}
	return s, queueGranted // even if the timer has just fired
}

// laterReason is why a client is told to come later.
func laterReason(s upstream.Stage) Reason {
	switch s {
	case upstream.DialTimeout, upstream.Unreachable, upstream.TLSTimeout:
		return ReasonUnreachable
	case upstream.QueueFull:
		return ReasonQueueFull
	case upstream.QueueTimeout:
		return ReasonQueueTimeout
	}
	return ReasonFull
}
