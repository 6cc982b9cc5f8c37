package chaos

import (
	"slices"
	"time"

	"github.com/halleycomet/halley/bayeux/resume"
)

// This file decides which missed deliveries are untold, see [Deliveries.Untold].

// tellWithin is how long a session may go on after a miss, if its end is to count as telling the client.
const tellWithin = 30 * time.Second

// period is the time between two moments of the run's clock, without those moments.
type period struct{ from, until time.Duration }

// untoldPeriods records when a message must have been published for its miss to be untold. The misses themselves are judged
// after the run, because a message or its confirmation may come late.
type untoldPeriods struct {
	isOpen bool          // The current session is subscribed.
	since  time.Duration // This is when it got the reply to its subscribe, or its last gap.
	// closed is in order. Only a session that outlasts tellWithin adds a period, so a client that loops needs no memory.
	closed []period
}

func (u *untoldPeriods) open(now time.Duration) {
	u.isOpen = true
	u.since = now
}

// closeAt ends the open period, if there is one.
func (u *untoldPeriods) closeAt(until time.Duration) {
	if u.isOpen && until > u.since {
		u.closed = append(u.closed, period{u.since, until})
	}
	u.isOpen = false
}

// forgetFrom cuts the closed periods off at a moment.
func (u *untoldPeriods) forgetFrom(at time.Duration) {
	u.closed = slices.DeleteFunc(u.closed, func(p period) bool { return p.from >= at })
	if last := len(u.closed) - 1; last >= 0 {
		u.closed[last].until = min(u.closed[last].until, at)
	}
}

func (u *untoldPeriods) contain(at time.Duration) bool {
	if u.isOpen && at > u.since {
		return true
	}
	return slices.ContainsFunc(u.closed, func(p period) bool { return p.from < at && at < p.until })
}

// noteSessionEnd is for a client that will not come back to its session. That session went on only until the client noticed
// the failure, however long it has retried since.
func (c *client) noteSessionEnd() { c.untold.closeAt(c.noticedAt - tellWithin) }

// noteGap is for a resuming client that is told of a gap. Like the end of a session, a gap tells of the recent misses. It also
// tells of all messages after the newest one that the client has, however old they are.
func (c *client) noteGap(gap resume.Gap) {
	c.run.countGap(gap)
	now := c.run.now()
	if c.untold.isOpen {
		c.untold.closeAt(now - tellWithin)
		c.untold.open(now)
	}
	if c.got.Top < c.room.Published.Load() {
		c.untold.forgetFrom(c.room.sentAt(c.got.Top))
	}
}

// isUntold reports whether the miss of a message is untold. All clients have ended.
func (c *client) isUntold(seq int64) bool {
	proof := fateConfirmed
	if c.run.cfg.PublishWith != "" {
		proof = fateReceived // A line may never have left the command, unless another client has received it.
	}
	wasConfirmed := c.room.fates[seq].Load()&proof != 0
	return wasConfirmed && c.untold.contain(c.room.sentAt(seq))
}
