package chaos

import (
	"context"
	"sync"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
)

// client is a simulated client that reconnects. Unless noted otherwise, its fields belong to its goroutine.
type client struct {
	// fixed
	run     *run
	ctx     context.Context // ends when the client should disconnect
	after   time.Duration   // delay before the first connection
	number  int
	kind    int
	room    *room      // nil for a publisher
	speaker *publisher // nil for a subscriber
	cookies *crowd.Jar // nil if the client keeps no cookies

	crowd.Session
	pauses  pauses
	trouble *trouble // why it is not connected; nil at first

	got   crowd.Seen
	from  time.Duration // when it asked to subscribe while first connecting
	audit *clientAudit  // nil unless it resumes

	login      loginState
	denied     bool // it was turned away before it had been connected
	subscribed bool // in this session
	entered    bool // it has been connected once
	// While it is away:
	away   bool
	since  time.Duration
	hitIn  *window       // the last window in which it was hit
	former string        // its previous session
	asked  time.Duration // when it sent a connect with timeout 0 that is still unanswered
}

func (c *client) is() Kind { return c.run.tally.kinds[c.kind] }

func (k Kind) options() crowd.Options {
	return crowd.Options{Ack: k.Ack, KeepAdvice: k.Like == LikeFaye}
}

// loop is the client's goroutine. It spends nearly all its time in Receive, which is called directly from
// here because a shallow stack needs half the memory.
func (c *client) loop(all *sync.WaitGroup) {
	for c.connect() {
		for c.handle(c.Link.Receive()) {
		}
	}
	c.HangUp()
	all.Done()
}

// connect connects or reconnects the client, retrying until the server holds its connect. It returns false
// if the run is over or the client gives up for good.
func (c *client) connect() bool {
	next, wait := handshake, c.after
	for {
		if c.trouble != nil && c.ctx.Err() == nil {
			if next, wait = c.decide(); next == never {
				c.run.countGone(c, c.trouble)
				return false
			}
		}
		if c.Pause(c.ctx, wait) != nil {
			c.disconnect()
			return false
		}
		if c.trouble = c.tryLimited(next); c.trouble != nil {
			continue
		}
		c.markConnected(c.run.now())
		if c.trouble = c.reconnect(); c.trouble == nil {
			return true
		}
	}
}

// tryLimited calls try, limiting how many clients make their first attempt at the same time.
func (c *client) tryLimited(next step) *trouble {
	if c.entered || c.trouble != nil {
		return c.try(next)
	}
	select {
	case c.run.door <- struct{}{}:
		defer func() { <-c.run.door }()
		return c.try(next)
	case <-c.ctx.Done():
		return &trouble{why: "the run is over"}
	}
}

// decide notes the trouble, and says what the client does about it, and when.
func (c *client) decide() (step, time.Duration) {
	now := c.run.now()
	c.markAway(now)
	if !c.trouble.told {
		c.asked = 0
		c.HangUp()
	}
	if !c.entered {
		c.run.countEntry(c, c.trouble)
	}
	if c.hasLostLogin() {
		return handshake, c.forgetLogin()
	}
	next, wait := c.is().Like.next(&c.pauses, c.trouble, c.Advice, now)
	return next, wait + c.Advice.Interval
}

// handle handles the result of Receive. It returns false if the client has to reconnect.
func (c *client) handle(text *[]byte, err error) bool {
	if connected, err := c.Handle(text, err); connected {
		c.trouble = c.reconnect()
	} else {
		c.trouble = c.troubleOf(connect, err)
	}
	return c.trouble == nil
}

// markAway notes that the client is away, and since when.
func (c *client) markAway(now time.Duration) {
	// A long-polling publisher publishes over a second connection, which may still be open or can be
	// reopened at once. Replies on that connection also show whether the session still exists.
	if c.speaker != nil && (c.trouble.told || c.is().Transport == crowd.WebSocket) {
		c.speaker.clearSession(c.ID)
	}
	if c.away || !c.entered {
		return
	}
	c.away, c.since, c.former = true, now, c.ID
	c.run.trouble(c.trouble.why)
	if c.speaker != nil {
		return
	}
	c.run.tally.connected(-1, now)
	w := c.run.tally.in(now)
	if sent, ok := c.room.firstMissed(c.got.Top, now); ok {
		c.since = max(sent, w.at)
		c.run.tally.cut(c.since, now)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.hitIn != w {
		w.groups[c.kind].hit++
	}
	c.hitIn = w
}

// markConnected notes that the client is connected, again or for the first time.
func (c *client) markConnected(now time.Duration) {
	if c.speaker != nil {
		c.speaker.setSession(c.ID, c.Link)
	} else {
		c.run.tally.connected(1, now)
	}
	if w := c.hitIn; c.away && w != nil {
		w.mu.Lock()
		g := &w.groups[c.kind]
		g.back.add(now - c.since)
		if c.ID == c.former {
			g.resumed++
		}
		w.mu.Unlock()
	}
	if !c.entered {
		c.run.countEntry(c, nil)
	}
	c.away, c.entered, c.login = false, true, loginProven
}
