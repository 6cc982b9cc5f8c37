package balancer

import (
	"hash/maphash"
	"maps"
	"sync"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/reply"
	"github.com/halleycomet/halley/balancer/internal/scanner"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/bayeux"
	"github.com/valyala/fasthttp"
)

const (
	// maxPollGap is how long a client may pause between two polls and still be counted. A browser's second tab pauses
	// for 2 s.
	maxPollGap = 2500 * time.Millisecond
	// maxCounted limits each table of a census, to some tens of megabytes. Further clients count only while they are held.
	maxCounted = 1 << 20
	// maxEchoed is the longest poll whose refusal is certain to fit into maxBufferedAnswer.
	maxEchoed = 4 << 10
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
	betweenPolls map[clientKey]time.Time // since when they are between polls
	unmovable    map[clientKey]struct{}  // they cannot be moved
	browsers     map[clientKey]clientKey // the first client that was seen with a cookie
}

// clientKey stands for a clientId or a browser, in a size that does not depend on the client. 0 is none.
type clientKey uint64

var keySeed = maphash.MakeSeed()

func clientKeyOf(s string) clientKey {
	if s == "" {
		return 0
	}
	return clientKey(maphash.String(keySeed, s))
}

func newCensus() *census { return &census{comets: map[*fleet.Comet]*pollers{}} }

// pollersOf returns the pollers of c. The caller holds mu.
func (cs *census) pollersOf(c *fleet.Comet) *pollers {
	c = c.Current()
	if cs.comets[c] == nil {
		cs.comets[c] = &pollers{betweenPolls: map[clientKey]time.Time{}, unmovable: map[clientKey]struct{}{}, browsers: map[clientKey]clientKey{}}
	}
	return cs.comets[c]
}

// beginHold counts a poll as held at c. If its client was counted as between polls, it returns the key for endHold, and
// otherwise 0. Both counts change under one lock, so that no census finds the client in both or in neither.
func (rb *rebalancer) beginHold(c *fleet.Comet, clientID string) clientKey {
	cs := rb.census.Load()
	if cs == nil {
		c.Load.Held.Add(1)
		return 0
	}
	cs.mu.Lock()
	defer cs.mu.Unlock()
	c.Load.Held.Add(1)
	p, id := cs.pollersOf(c), clientKeyOf(clientID)
	if _, isCounted := p.betweenPolls[id]; !isCounted {
		return 0
	}
	delete(p.betweenPolls, id)
	return id
}

// endHold undoes beginHold when the response begins or the poll fails.
func (rb *rebalancer) endHold(c *fleet.Comet, id clientKey) {
	if cs := rb.census.Load(); cs != nil && id != 0 {
		cs.mu.Lock()
		defer cs.mu.Unlock()
		cs.pollersOf(c).betweenPolls[id] = time.Now()
	}
	c.Load.Held.Add(-1)
}

// forgetPoller stops counting a client whose poll has ended without confirming its session at c.
func (rb *rebalancer) forgetPoller(c *fleet.Comet, clientID string) {
	if cs := rb.census.Load(); cs != nil {
		cs.mu.Lock()
		defer cs.mu.Unlock()
		delete(cs.pollersOf(c).betweenPolls, clientKeyOf(clientID))
	}
}

// preparePollForCensus is called for a poll on its way to d.Comet. It returns the round in which its client is to be moved, or nil.
func (b *Balancer) preparePollForCensus(rq *request, d fleet.Decision) (*rebalanceRound, *moveSource) {
	n := b.drains.rebalancer.census.Load()
	if n == nil {
		return nil, nil
	}
	rq.head.Uncompressed = true // for confirmsSession
	var s *moveSource
	ro := b.drains.rebalancer.round.Load()
	if ro != nil {
		s = ro.sourceOf(d.Comet)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	p, id := n.pollersOf(d.Comet), clientKeyOf(rq.ClientID)
	moves := s != nil && p.isMovable(b.fleet, rq, d.Reason)
	if moves && rq.ctx == nil {
		return ro, s // it leaves the fast path, and arrives once more
	}
	// Faye's client sends the first poll of a session although it has a WebSocket, which would stay behind.
	_, again := p.betweenPolls[id]
	if !moves || (!again && scanner.LooksLikeFaye(rq.connectMessage())) {
		return nil, nil
	}
	return ro, s
}

// confirmsSession reports whether the answer to a poll accepts its connect. Otherwise anybody could make up clients that
// drive the real ones away. An answer that is too long to be kept has deliveries, unless the poll was long enough to
// be refused at such length.
func confirmsSession(rq *request, r *requestRecord) bool {
	if r.status != fasthttp.StatusOK || len(rq.messages) != 1 {
		return false
	}
	if r.bytesOut > maxBufferedAnswer {
		return len(rq.messages[0].Raw) <= maxEchoed
	}
	replies, _ := bayeux.Parse(reply.UnwrapJSONP(rq.callback, r.answer))
	connectReply, _ := reply.FindConnect(replies)
	return connectReply != nil && connectReply.Successful
}

// countPollAnswered counts the client of a poll if its session goes on at that comet, and otherwise forgets it.
func (b *Balancer) countPollAnswered(rq *request, r *requestRecord) {
	n, c, why := b.drains.rebalancer.census.Load(), r.comet, r.reason
	if n == nil {
		return
	}
	isBeingDismissed := rq.dismissal != nil && rq.dismissal.next != nil
	if !confirmsSession(rq, r) || isBeingDismissed {
		b.drains.rebalancer.forgetPoller(c, rq.ClientID)
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	p, id := n.pollersOf(c), clientKeyOf(rq.ClientID)
	if max(len(p.betweenPolls), len(p.unmovable), len(p.browsers)) >= maxCounted {
		return
	}
	p.betweenPolls[id] = time.Now()
	if browser := clientKeyOf(b.fleet.BrowserID(rq.Cookie)); why != ReasonClientID && browser != 0 && p.browsers[browser] == 0 {
		p.browsers[browser] = id
	}
	if !p.isMovable(b.fleet, rq, why) {
		p.unmovable[id] = struct{}{}
	}
}

// isMovable reports whether the client of a poll can be sent to a comet of the balancer's choice, without affecting
// other sessions.
func (p *pollers) isMovable(f *fleet.Fleet, rq *request, why Reason) bool {
	id, browser := clientKeyOf(rq.ClientID), clientKeyOf(f.BrowserID(rq.Cookie))
	if _, fixed := p.unmovable[id]; fixed {
		return false
	}
	if browser == 0 {
		return (why == ReasonClientID || why == ReasonLearnt) && f.PlacesByLoad()
	}
	// A new cookie would cut the browser's other sessions off from their comet, unless their clientIds lead there.
	if first := p.browsers[browser]; why != ReasonClientID && first != 0 && first != id {
		p.unmovable[first] = struct{}{}
		return false
	}
	return why != ReasonIP && why != ReasonNoKey
}

// countClients returns how many clients c has, and how many of them are known to be unmovable.
func (cs *census) countClients(c *fleet.Comet) (all, fixed int) {
	for _, t := range backendOf(c).tunnels.All() {
		if o := ownerOfTunnel(t); o.hasBayeuxSession() && t.GracefulReason() == tunnel.None {
			all++
			if o.unmovable.Load() {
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
	maps.DeleteFunc(p.betweenPolls, func(_ clientKey, since time.Time) bool { return now.Sub(since) >= maxPollGap })
	all = int(c.Load.Held.Load()) + len(p.betweenPolls)
	return all, min(all, len(p.unmovable))
}

func ownerOfTunnel(t tunnel.Closer) *tunnelOwner { return t.(*tunnel.Tunnel).Owner().(*tunnelOwner) }
