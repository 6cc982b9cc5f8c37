package oort

import (
	"time"

	"github.com/halleycomet/halley/bayeux/client"
)

// RepeatJoin makes a server of CometD before 3.0.9 send its users and its parts of all objects again, which it does only
// for a join. Other comets can be asked for those, and get nothing. It does not block, and does nothing if a join was
// repeated within [Config.JoinRetry].
func (c *Cloud) RepeatJoin(url string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.linkTo(url); l != nil && time.Since(l.rejoinedAt) >= c.cfg.JoinRetry {
		l.repeatJoin()
	}
}

// repeatJoin has the link send its join again, if the peer is that old. The lock is held.
func (l *link) repeatJoin() {
	if l.oldJoin && (l.state == Joining || l.state == Joined) {
		l.rejoinDue, l.rejoinedAt = true, time.Now()
		l.wakeRun()
	}
}

// takeRejoin returns the join that is due, if any. It waits for all pending subscriptions, so that no change after the state
// that the peer sends in response is missed. The lock is held.
func (l *link) takeRejoin() []client.Request {
	if !l.rejoinDue || len(l.dirty) > 0 {
		return nil
	}
	l.rejoinDue = false
	return []client.Request{client.PublishRequest(channelJoin, l.cloud.self.joinPayload())}
}
