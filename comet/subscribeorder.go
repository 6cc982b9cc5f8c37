package comet

import (
	"slices"
	"sync"

	"github.com/halleycomet/halley/bayeux"
)

// While the policy takes its time over one request, a later one of the same session may subscribe to or unsubscribe
// from the same channel. The later request wins, whichever is done first.

// maxPending is how many requests of a session can be overtaken. A browser has six connections.
const maxPending = 64

// pendingChanges has the requests of a session that are changing its subscriptions. Its lock comes before that of the
// channels.
type pendingChanges struct {
	session *session
	holders int // guarded by changingSessions.mu

	mu       sync.Mutex
	requests []*changes
}

// changingSessions has the pendingChanges of sessions while there are any, so that idle ones pay nothing.
type changingSessions struct {
	mu  sync.Mutex // a leaf
	all map[*session]*pendingChanges
}

func (c *changingSessions) hold(s *session) *pendingChanges {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.all == nil {
		c.all = make(map[*session]*pendingChanges)
	}
	if c.all[s] == nil {
		c.all[s] = &pendingChanges{session: s}
	}
	c.all[s].holders++
	return c.all[s]
}

func (c *changingSessions) release(p *pendingChanges) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p.holders--
	if p.holders == 0 {
		delete(c.all, p.session)
	}
}

// changes are the subscribes and unsubscribes of one request.
type changes struct {
	of        *pendingChanges
	overtaken map[string]bool // the channels that it shares with earlier requests; fixed after construction
	// later has each of its channels, with the meta channel of the last message about it in a later request, if any.
	// Guarded by of.mu.
	later map[string]string
}

// beginChanges sets x.changes if any of the messages is a subscribe or an unsubscribe.
func (x *exchange) beginChanges(messages []bayeux.Message) {
	last := map[string]string{}
	for i := range messages {
		if m := &messages[i]; (m.Channel == bayeux.MetaSubscribe || m.Channel == bayeux.MetaUnsubscribe) && m.ClientID == x.session.id {
			names, _ := subscriptions(m)
			for _, name := range names {
				last[name] = m.Channel
			}
		}
	}
	if len(last) == 0 {
		return
	}
	p := x.srv.channels.changing.hold(x.session)
	x.changes = &changes{of: p, overtaken: map[string]bool{}, later: map[string]string{}}
	p.mu.Lock()
	defer p.mu.Unlock()
	for name, change := range last {
		x.changes.later[name] = ""
		for _, earlier := range p.requests {
			if _, has := earlier.later[name]; has {
				earlier.later[name], x.changes.overtaken[name] = change, true
			}
		}
	}
	if len(p.requests) < maxPending {
		p.requests = append(p.requests, x.changes)
	}
}

func (x *exchange) endChanges() {
	if x.changes == nil {
		return
	}
	p := x.changes.of
	defer x.srv.channels.changing.release(p)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests = slices.DeleteFunc(p.requests, func(c *changes) bool { return c == x.changes })
}

// apply makes a change to the subscription of a channel, unless a later request has asked for the opposite.
func (c *changes) apply(change, channel string, do func()) {
	if c != nil {
		c.of.mu.Lock()
		defer c.of.mu.Unlock()
		if later := c.later[channel]; later != "" && later != change {
			return
		}
	}
	do()
}

func (c *changes) overtakes(channel string) bool { return c != nil && c.overtaken[channel] }
