package drain

import (
	"maps"
	"sync"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
)

const (
	// maxPollGap is how long a client may pause between two polls and still be counted. A browser's second tab pauses
	// for 2 s.
	maxPollGap = 2500 * time.Millisecond
	// maxCounted limits each table of a census, to some tens of megabytes. Further clients count only while they are held.
	maxCounted = 1 << 20
)

// census counts the clients that each comet has through this balancer, while a rebalancing runs. Held polls and tunnels
// are always counted, but on a busy channel most long-polling clients are between two polls. So it keeps those whose
// session a response has confirmed, for up to maxPollGap after each poll.
type census struct {
	mu sync.Mutex
	// Guarded by mu.
	comets map[*fleet.Comet]*pollers
}

// pollers are the long-polling clients of one comet, by the keys of their clientIds.
type pollers struct {
	betweenPolls map[Key]time.Time // since when they are between polls
	unmovable    map[Key]struct{}  // they cannot be moved
	browsers     map[Key]Key       // the first client that was seen with a cookie
}

func newCensus() *census { return &census{comets: map[*fleet.Comet]*pollers{}} }

// pollersOf returns the pollers of c. The caller holds mu.
func (cs *census) pollersOf(c *fleet.Comet) *pollers {
	c = c.Current()
	if cs.comets[c] == nil {
		cs.comets[c] = &pollers{betweenPolls: map[Key]time.Time{}, unmovable: map[Key]struct{}{}, browsers: map[Key]Key{}}
	}
	return cs.comets[c]
}

// IsCounting reports whether a rebalancing needs [Manager.CountPoller] or [Manager.ForgetPoller] after each poll.
func (m *Manager) IsCounting() bool { return m.rebalancer.census.Load() != nil }

// BeginHold counts a poll as held at c. If its client was counted as between polls, it returns the key for EndHold, and
// otherwise 0. Both counts change under one lock, so that no census finds the client in both or in neither.
func (m *Manager) BeginHold(c *fleet.Comet, clientID string) Key {
	cs := m.rebalancer.census.Load()
	if cs == nil {
		c.Load.Held.Add(1)
		return 0
	}
	cs.mu.Lock()
	defer cs.mu.Unlock()
	c.Load.Held.Add(1)
	p, id := cs.pollersOf(c), keyOf(clientID)
	if _, isCounted := p.betweenPolls[id]; !isCounted {
		return 0
	}
	delete(p.betweenPolls, id)
	return id
}

// EndHold undoes BeginHold when the response begins or the poll fails.
func (m *Manager) EndHold(c *fleet.Comet, id Key) {
	if cs := m.rebalancer.census.Load(); cs != nil && id != 0 {
		cs.mu.Lock()
		defer cs.mu.Unlock()
		cs.pollersOf(c).betweenPolls[id] = time.Now()
	}
	c.Load.Held.Add(-1)
}

// ForgetPoller stops counting a client whose poll has ended without confirming its session at c.
func (m *Manager) ForgetPoller(c *fleet.Comet, clientID string) {
	if cs := m.rebalancer.census.Load(); cs != nil {
		cs.mu.Lock()
		defer cs.mu.Unlock()
		delete(cs.pollersOf(c).betweenPolls, keyOf(clientID))
	}
}

// findRebalancingMover returns a mover without a drain, unless a rebalancing wants to move the client of a poll. hasPolledBefore
// reports whether that client is counted as between polls.
func (m *Manager) findRebalancingMover(keys *fleet.RoutingKeys, d fleet.Decision) (by mover, hasPolledBefore bool) {
	cs := m.rebalancer.census.Load()
	ro := m.rebalancer.round.Load()
	if cs == nil || ro == nil {
		return mover{}, false
	}
	s := ro.sourceOf(d.Comet)
	if s == nil {
		return mover{}, false
	}
	cs.mu.Lock()
	defer cs.mu.Unlock()
	p := cs.pollersOf(d.Comet)
	if !p.isMovable(m, keys, d.Reason) {
		return mover{}, false
	}
	_, hasPolledBefore = p.betweenPolls[keyOf(keys.ClientID)]
	return mover{drain: s.drain, round: ro, source: s}, hasPolledBefore
}

// CountPoller counts the client of a poll whose session goes on at c.
func (m *Manager) CountPoller(keys *fleet.RoutingKeys, c *fleet.Comet, why fleet.Reason) {
	cs := m.rebalancer.census.Load()
	if cs == nil {
		return
	}
	cs.mu.Lock()
	defer cs.mu.Unlock()
	p, id := cs.pollersOf(c), keyOf(keys.ClientID)
	if max(len(p.betweenPolls), len(p.unmovable), len(p.browsers)) >= maxCounted {
		return
	}
	p.betweenPolls[id] = time.Now()
	if browser := m.BrowserOf(keys.Cookie); why != fleet.ReasonClientID && browser != 0 && p.browsers[browser] == 0 {
		p.browsers[browser] = id
	}
	if !p.isMovable(m, keys, why) {
		p.unmovable[id] = struct{}{}
	}
}

// isMovable reports whether the client of a poll can be sent to a comet of the balancer's choice, without affecting
// other sessions.
func (p *pollers) isMovable(m *Manager, keys *fleet.RoutingKeys, why fleet.Reason) bool {
	id, browser := keyOf(keys.ClientID), m.BrowserOf(keys.Cookie)
	if _, fixed := p.unmovable[id]; fixed {
		return false
	}
	if browser == 0 {
		return (why == fleet.ReasonClientID || why == fleet.ReasonLearnt) && m.fleet.PlacesByLoad()
	}
	// A new cookie would cut the browser's other sessions off from their comet, unless their clientIds lead there.
	if why == fleet.ReasonClientID {
		return true
	}
	if m.owner.Settings().HasSeveralPaths { // Nothing shows a session at another endpoint while its poll is held.
		return false
	}
	if first := p.browsers[browser]; first != 0 && first != id {
		p.unmovable[first] = struct{}{}
		return false
	}
	return why != fleet.ReasonIP && why != fleet.ReasonNoKey
}

// countClients returns how many clients c has, and how many of them are known to be unmovable.
func (m *Manager) countClients(cs *census, c *fleet.Comet) (all, fixed int) {
	for _, t := range m.owner.Tunnels(c).All() {
		if client := m.owner.ClientOf(t); client.HasSession && t.GracefulReason() == tunnel.None {
			all++
			if client.IsUnmovable {
				fixed++
			}
		}
	}
	polls, fixedPolls := cs.countPollers(c)
	return all + polls, fixed + fixedPolls
}

// countPollers is the same for the clients that poll.
func (cs *census) countPollers(c *fleet.Comet) (all, fixed int) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	p, now := cs.pollersOf(c), time.Now()
	maps.DeleteFunc(p.betweenPolls, func(_ Key, since time.Time) bool { return now.Sub(since) >= maxPollGap })
	all = int(c.Load.Held.Load()) + len(p.betweenPolls)
	return all, min(all, len(p.unmovable))
}
