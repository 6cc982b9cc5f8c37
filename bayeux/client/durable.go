package client

import (
	"maps"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
)

// positions is the state of [Config.Durable]. Each subscription has two. The server is told what has reached the inbox,
// which loses nothing while the client runs; otherwise it would repeat all that waits there. The application is told
// what has left the inbox.
type positions struct {
	mu        sync.Mutex
	queued    resume.Tracker
	delivered map[string]resume.Place

	deferred      map[string]origin      // until the next subscribe
	given         map[string]resume.Mark // the last in a request's ext
	unsubscribing map[string]string      // the id of the unsubscribe whose success forgets the position
	disconnected  bool                   // as the callbacks have been told
	requests      *requests              // of the newest session
}

// origin is where the application wants a subscription to begin: at a place, or else at a time.
type origin struct {
	place resume.Place
	since time.Time
}

func newPositions() *positions {
	return &positions{
		delivered: map[string]resume.Place{}, deferred: map[string]origin{}, given: map[string]resume.Mark{},
		unsubscribing: map[string]string{}, requests: newRequests(),
	}
}

// progress is what a message or reply has changed. It takes effect when its event leaves the inbox.
type progress struct {
	size      int // of what brought it
	gaps      []resume.Gap
	positions []position
}

type position struct {
	subscription string
	at           resume.Place
}

// ResumeAfter makes a subscription begin after a position, such as one from the HTTP API, or one that [Client.Position]
// has returned in an earlier process. It applies to the next subscribe. Without [Config.Durable], or with position 0, it
// does nothing.
func (c *Client) ResumeAfter(subscription string, position uint64) {
	c.ResumeFrom(map[string]resume.Place{subscription: {Start: position, Position: position}})
}

// ResumeFrom is ResumeAfter for all that [Client.Places] has returned.
func (c *Client) ResumeFrom(places map[string]resume.Place) {
	for subscription, place := range places {
		if place.Position > 0 {
			c.setResumeOrigin(subscription, origin{place: place})
		}
	}
}

// ResumeSince makes a subscription begin at a time in the past, as far as its messages are kept, and up to a second
// earlier. It applies to the next subscribe. Without [Config.Durable] it does nothing.
func (c *Client) ResumeSince(subscription string, since time.Time) {
	c.setResumeOrigin(subscription, origin{since: since})
}

func (c *Client) setResumeOrigin(subscription string, o origin) {
	if p := c.positions; p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.setOriginLocked(bayeux.CleanChannel(subscription), o)
	}
}

// setOriginLocked defers the origin of a subscription that the session has, or has asked for: its next message or reply
// would move the position on.
func (p *positions) setOriginLocked(name string, o origin) {
	if p.requests.accepted[name] || p.requests.lastTurn[name] != nil {
		p.deferred[name] = o
		return
	}
	p.applyOriginLocked(name, o)
}

func (p *positions) applyOriginLocked(name string, o origin) {
	delete(p.deferred, name)
	if o.place.Position > 0 {
		p.queued.SetPlace(name, o.place)
		p.delivered[name] = o.place
	} else {
		p.queued.SetSince(name, o.since)
		delete(p.delivered, name)
	}
}

// Places is [Client.Position] for all subscriptions, together with where each began. Save these if subscriptions
// overlap: from positions alone, the next process may get the last messages that they share a second time.
func (c *Client) Places() map[string]resume.Place {
	p := c.positions
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.delivered)
}

// Position returns how far a subscription has come, or 0 if it has no position. All its messages up to there have been
// handed to OnMessage; within OnMessage that includes the current one. It may also be called after Run has returned.
// For the position of one message, see [resume.Position].
func (c *Client) Position(subscription string) uint64 {
	p := c.positions
	if p == nil {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.delivered[bayeux.CleanChannel(subscription)].Position
}

// addMarks adds the extension to a subscribe or connect, and notes an unsubscribe.
func (p *positions) addMarks(m *wireMessage, subscriptions []string) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	var marks bayeux.RawJSON
	switch names := cleanChannels(subscriptions); m.Channel {
	case bayeux.MetaSubscribe:
		marks = p.queued.Subscribe(names...)
		for _, name := range names {
			delete(p.unsubscribing, name)
		}
	case bayeux.MetaUnsubscribe:
		for _, name := range names {
			if !p.disconnected {
				p.unsubscribing[name] = m.ID
			}
		}
	case bayeux.MetaConnect:
		marks = p.queued.Connect()
	}
	if marks != "" {
		m.Ext = m.Ext.With(resume.Ext, marks)
	}
}

func cleanChannels(names []string) []string {
	cleaned := make([]string, len(names))
	for i, name := range names {
		cleaned[i] = bayeux.CleanChannel(name)
	}
	return cleaned
}

// affectedBy reports whether m may change a position.
func (p *positions) affectedBy(m *bayeux.Message) bool {
	return p != nil && (changesSubscriptions(m) || m.ExtField(resume.Ext) != "")
}

func changesSubscriptions(m *bayeux.Message) bool {
	return m.Successful && (m.Channel == bayeux.MetaSubscribe || m.Channel == bayeux.MetaUnsubscribe)
}

// trackAndQueue gives m to the tracker and queues the result. If the inbox has no room, neither happens. A reply that somebody
// awaits always fits, since it may be a callback that waits.
func (c *Client) trackAndQueue(l connection, m *bayeux.Message, awaited bool) error {
	p, size := c.positions, sizeOf(m)
	return c.inbox.retryUntilRoom(func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		if !awaited && !c.inbox.hasRoom(size) {
			return false
		}
		e := event{progress: &progress{size: size}}
		if p.receiveLocked(m, awaited, e.progress) && !isReply(m) {
			e.msg = m
		}
		c.inbox.forcePut(e)
		return true
	}, c.cfg.MaxNetworkDelay, l.broken())
}

// receiveLocked notes in g what m changes, and reports whether m is new.
func (p *positions) receiveLocked(m *bayeux.Message, awaited bool, g *progress) (pass bool) {
	var names []string
	if changesSubscriptions(m) {
		names, _ = m.Subscription.Strings()
		names = cleanChannels(names)
	}
	if m.Channel == bayeux.MetaUnsubscribe {
		// Not before the reply: if the request is refused or lost, the server goes on asking for the position.
		for _, name := range names {
			if isUndone := p.requests.waitingSubscribes[name] > 0; p.unsubscribing[name] == m.ID && !isUndone {
				p.queued.Unsubscribe(name)
				delete(p.unsubscribing, name)
				delete(p.given, name)
			}
		}
	} else if awaited {
		p.queued.Subscribe(names...) // an unsubscribe may have been answered since this was sent
	}
	pass, g.gaps = p.queued.Receive(m)
	m.ExtField(resume.Ext).Members(func(name string, _ bayeux.RawJSON) { names = append(names, name) })
	for _, name := range names {
		g.positions = append(g.positions, position{name, p.queued.Place(name)})
	}
	return pass
}

// applyProgress tells the gaps of an event that has left the inbox, and then moves the positions.
func (c *Client) applyProgress(g *progress) {
	for _, gap := range g.gaps {
		c.log.Warn("bayeux client: messages may be missing", zap.String("subscription", gap.Subscription),
			zap.String("reason", string(gap.Reason)))
		if c.cfg.OnGap != nil {
			c.cfg.OnGap(gap)
		}
	}
	p := c.positions
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, to := range g.positions {
		if to.at.Position == 0 {
			delete(p.delivered, to.subscription)
		} else {
			p.delivered[to.subscription] = to.at
		}
	}
}
