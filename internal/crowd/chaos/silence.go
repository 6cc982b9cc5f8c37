package chaos

import "time"

// stalledAfter is how long a client's last silence must have lasted when publishing ends, for its deliveries to count as
// not resumed. A shorter one may be no more than the loss of the last message.
const stalledAfter = time.Second

// silences tracks how long one client has waited for messages. A silence begins when the client's next message is due by
// the schedule, whether or not it could be published, and ends when that message or a newer one arrives.
type silences struct {
	longest         time.Duration // in the whole run
	window          *window       // in which the latest silence began; nil before the first
	longestInWindow time.Duration
}

// nextDue returns when the next message that the client expects is due.
func (c *client) nextDue() time.Duration {
	return c.room.dueAt(max(c.got.Top, c.room.firstDueFrom(c.subscribedAt)))
}

// endSilence records the silence that ends now. Call it before the message that ends it is added to c.got.
func (c *client) endSilence(now time.Duration) {
	s := &c.silences
	began := c.nextDue()
	if w := c.run.tally.windowAt(min(began+transitMargin, now)); w != s.window {
		c.countSilenceInWindow()
		s.window, s.longestInWindow = w, 0
	}
	s.longest = max(s.longest, now-began)
	s.longestInWindow = max(s.longestInWindow, now-began)
}

func (c *client) countSilenceInWindow() {
	if w := c.silences.window; w != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.groups[c.kind].silence.add(c.silences.longestInWindow)
	}
}

// finishSilences adds each client's longest silence to total, and returns how many imitations were still waiting. Their last
// silence counts until publishing ended, since nothing was due afterwards. All clients have ended.
func (r *run) finishSilences(total *window, end time.Duration) (stalled int) {
	for _, c := range r.clients {
		if !c.everConnected {
			continue
		}
		overdue := end - c.nextDue()
		if overdue > 0 {
			c.endSilence(end)
		}
		if overdue > stalledAfter && !c.behaviour().IsReal() {
			stalled++
		}
		c.countSilenceInWindow()
		total.groups[c.kind].silence.add(c.silences.longest)
	}
	return stalled
}
