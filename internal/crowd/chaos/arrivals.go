package chaos

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
)

// An arrival is a new client that comes while the run publishes. It logs in, handshakes, subscribes and connects, retries
// as its library would, and leaves as soon as a message of its room has reached it. That finds a server which lets clients
// in and delivers nothing, although the other clients have left it. An arrival counts only in [Arrivals], and in no other figure.

const (
	// arrivalPatience is how long an arrival keeps trying. It also bounds how many there are at a time.
	arrivalPatience = 30 * time.Second
	// minArrivalTime is how long an arrival must have had for its first attempt, to count as failed when the run ends.
	minArrivalTime = time.Second
	// minOwed is how many messages an arrival must have missed to count as unserved. A healthy failover may lose one.
	minOwed = 2
)

// arrivalCounts is what became of the arrivals of one window.
type arrivalCounts struct {
	failed, retried, unserved int
	wait                      histogram // of those that got in
}

func (a *arrivalCounts) merge(other *arrivalCounts) {
	a.failed += other.failed
	a.retried += other.retried
	a.unserved += other.unserved
	a.wait.merge(other.wait)
}

func (a *arrivalCounts) report() Arrivals {
	wait := a.wait.percentiles()
	return Arrivals{Count: int(wait.Count) + a.failed, Failed: a.failed + a.unserved, Unserved: a.unserved, Retried: a.retried, Wait: wait}
}

// maxOpenArrivals is how many arrivals may have a connection at the same time.
func (c *Config) maxOpenArrivals() int {
	return int(math.Ceil(c.Arrivals * (arrivalPatience + networkDelay).Seconds()))
}

// runArrivals starts arrivals at even intervals from zero on, until publishing ends. They may go on until trying ends,
// and runArrivals waits for them.
func (r *run) runArrivals(publishing, trying context.Context, zero time.Duration) {
	var all sync.WaitGroup
	defer all.Wait()
	regulars := r.cfg.Clients + len(r.publishers)
	for n := 0; float64(n) < r.cfg.Arrivals*r.cfg.Duration.Seconds(); n++ {
		due := zero + time.Duration(float64(n)/r.cfg.Arrivals*float64(time.Second))
		if crowd.Sleep(publishing, due-r.now()) != nil {
			return
		}
		c := &client{
			isArrival: true, number: regulars + n%(crowd.MaxClients-regulars),
			kind: n % r.imitatedKinds(), room: r.rooms[n%len(r.rooms)],
		}
		r.arriving.Add(1)
		all.Go(func() { r.arrive(trying, c) })
	}
}

func (r *run) arrive(ctx context.Context, c *client) {
	ctx, cancel := context.WithTimeout(ctx, arrivalPatience)
	defer cancel()
	r.initClient(ctx, c)
	defer context.AfterFunc(ctx, c.Interrupt)()
	defer c.HangUp()
	began := r.now()
	gotIn := c.tryToGetIn(stepHandshake, 0)
	w := r.countArrival(c, began, gotIn)
	r.arriving.Add(-1)
	if gotIn && c.awaitMessage() >= minOwed {
		r.countUnserved(w)
	}
	c.Disconnect(r.ctx, networkDelay)
}

// awaitMessage listens until a message arrives, and reconnects like any other client. If it gives up or its time is over, it
// returns how many messages others have received meanwhile. In a run with few messages that may be none.
func (c *client) awaitMessage() (owed int) {
	since := c.run.now()
	for isIn := true; isIn && !c.hasHeard; {
		failed := c.listenForMessage()
		isIn = failed == nil || (c.ctx.Err() == nil && c.tryToGetIn(c.planArrivalRetry(failed)))
	}
	if c.hasHeard {
		return 0
	}
	return c.countOwedSince(since)
}

// countOwedSince returns how many messages should by now have reached a client that has been listening since a moment.
func (c *client) countOwedSince(since time.Duration) int {
	return c.room.countReceivedBetween(since+transitMargin, c.run.now()-max(transitMargin, c.run.cfg.Late))
}

// listenForMessage returns when a message has arrived, or with the reason for which none can. An arrival that stays listens on.
func (c *client) listenForMessage() (failed *failure) {
	for isConnectDue := true; failed == nil && (!c.hasHeard || c.run.cfg.ArrivalsStay); {
		if isConnectDue {
			failed = c.sendNextConnect()
		}
		if failed == nil {
			var err error
			isConnectDue, err = c.Handle(c.Link.Receive())
			failed = c.failureOf(stepConnect, err)
		}
	}
	return failed
}

// tryToGetIn takes the next step after a pause, and retries until the client is in, gives up or runs out of time. It leaves
// the latest failure in c.failure.
func (c *client) tryToGetIn(next step, pause time.Duration) bool {
	for next != stepGiveUp && c.Pause(c.ctx, pause) == nil {
		failed := c.tryConnect(next)
		if failed == nil || c.ctx.Err() != nil {
			return failed == nil
		}
		next, pause = c.planArrivalRetry(failed)
	}
	return false
}

// planArrivalRetry notes a failure, and returns the next step and the pause before it.
func (c *client) planArrivalRetry(failed *failure) (step, time.Duration) {
	c.failure = failed
	if !failed.refused {
		c.HangUp()
	}
	next, pause := c.behaviour().Like.nextStep(&c.retry, failed, c.Advice, c.run.now())
	return next, max(pause+c.Advice.Interval, minRetryPause)
}

// minRetryPause keeps an arrival that is refused again and again from becoming a load test.
const minRetryPause = 10 * time.Millisecond

// countArrival counts an arrival's attempt to get in, and returns the window that it belongs to, if any.
func (r *run) countArrival(c *client, began time.Duration, gotIn bool) *window {
	took := r.now() - began
	switch {
	case c.failure != nil:
		r.countReason(r.arrivalFailures, c.failure.why)
	case !gotIn && took < minArrivalTime:
		return nil
	case !gotIn:
		r.countReason(r.arrivalFailures, noAnswerInTime)
	}
	w := r.tally.windowAt(began + min(took, transitMargin))
	w.mu.Lock()
	defer w.mu.Unlock()
	if !gotIn {
		w.arrivals.failed++
		return w
	}
	w.arrivals.wait.add(took)
	if c.failure != nil {
		w.arrivals.retried++
	}
	return w
}

func (r *run) countUnserved(w *window) {
	r.countReason(r.arrivalFailures, "got in, but received none of the messages that other clients received")
	w.mu.Lock()
	defer w.mu.Unlock()
	w.arrivals.unserved++
}
