package chaos

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
)

// An arrival is a new client that comes while the run publishes. It logs in, handshakes, subscribes and connects, retries
// as its library would, and leaves as soon as it is in. It counts only in [Arrivals], and in no other figure.

const (
	// arrivalPatience is how long an arrival keeps trying. It also bounds how many there are at a time.
	arrivalPatience = 30 * time.Second
	// minArrivalTime is how long an arrival must have had for its first attempt, to count as failed when the run ends.
	minArrivalTime = time.Second
)

// arrivalCounts is what became of the arrivals of one window.
type arrivalCounts struct {
	failed, retried int
	wait            histogram // of those that got in
}

func (a *arrivalCounts) merge(other *arrivalCounts) {
	a.failed += other.failed
	a.retried += other.retried
	a.wait.merge(other.wait)
}

func (a *arrivalCounts) report() Arrivals {
	wait := a.wait.percentiles()
	return Arrivals{Count: int(wait.Count) + a.failed, Failed: a.failed, Retried: a.retried, Wait: wait}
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
			kind: n % len(r.tally.kinds), room: r.rooms[n%len(r.rooms)],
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
	gotIn := c.tryToGetIn()
	r.countArrival(c, began, gotIn)
	r.arriving.Add(-1)
	c.Disconnect(r.ctx, networkDelay)
}

// tryToGetIn retries until the client is in, gives up or runs out of time. It leaves the latest failure in c.failure.
func (c *client) tryToGetIn() bool {
	next, pause := stepHandshake, time.Duration(0)
	for next != stepGiveUp && c.Pause(c.ctx, pause) == nil {
		failed := c.tryConnect(next)
		if failed == nil || c.ctx.Err() != nil {
			return failed == nil
		}
		c.failure = failed
		if !failed.refused {
			c.HangUp()
		}
		next, pause = c.behaviour().Like.nextStep(&c.retry, failed, c.Advice, c.run.now())
		pause = max(pause+c.Advice.Interval, minRetryPause)
	}
	return false
}

// minRetryPause keeps an arrival that is refused again and again from becoming a load test.
const minRetryPause = 10 * time.Millisecond

func (r *run) countArrival(c *client, began time.Duration, gotIn bool) {
	took := r.now() - began
	switch {
	case c.failure != nil:
		r.countReason(r.arrivalFailures, c.failure.why)
	case !gotIn && took < minArrivalTime:
		return
	case !gotIn:
		r.countReason(r.arrivalFailures, noAnswerInTime)
	}
	w := r.tally.windowAt(began + min(took, transitMargin))
	w.mu.Lock()
	defer w.mu.Unlock()
	if !gotIn {
		w.arrivals.failed++
		return
	}
	w.arrivals.wait.add(took)
	if c.failure != nil {
		w.arrivals.retried++
	}
}
