package balancer

import (
	"hash/maphash"
	"maps"
	"sync"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/scanner"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/bayeux"
	"github.com/valyala/fasthttp"
)

const (
	// countTime is how long a client may pause between two polls and still be counted. A browser's second tab pauses for 2 s.
	countTime = 2500 * time.Millisecond
	// maxCounted limits each table of a census, to some tens of megabytes. Further clients count only while they are held.
	maxCounted = 1 << 20
	// maxEchoed is the longest poll whose refusal is certain to fit into wholeAnswer.
	maxEchoed = 4 << 10
)

// census counts the clients that each comet has through this balancer, while a rebalancing runs. Held polls and tunnels
// are always counted, but on a busy channel most long-polling clients are between two polls. So it keeps those whose
// poll was answered, until their next one arrives.
type census struct {
	mu sync.Mutex
	// Guarded by mu.
	comets map[*fleet.Comet]*pollers
}

// pollers are the long-polling clients of one comet, by the keys of their clientIds.
type pollers struct {
	away     map[key]time.Time // since when they are between polls
	fixed    map[key]struct{}  // they cannot be moved
	browsers map[key]key       // the first client that was seen with a cookie
}

// key stands for a clientId or a browser, in a size that does not depend on the client. 0 is none.
type key uint64

var keySeed = maphash.MakeSeed()

func keyOf(s string) key {
	if s == "" {
		return 0
	}
	return key(maphash.String(keySeed, s))
}

func newCensus() *census { return &census{comets: map[*fleet.Comet]*pollers{}} }

// of returns the pollers of c. The caller holds mu.
func (n *census) of(c *fleet.Comet) *pollers {
	c = c.Current()
	if n.comets[c] == nil {
		n.comets[c] = &pollers{away: map[key]time.Time{}, fixed: map[key]struct{}{}, browsers: map[key]key{}}
	}
	return n.comets[c]
}

// pollArrived counts a poll on its way to d.Comet. It returns the round in which its client is to be moved, or nil.
func (b *Balancer) pollArrived(rq *request, d fleet.Decision) (*round, *source) {
	n := b.drains.rebalancer.census.Load()
	if n == nil {
		return nil, nil
	}
	rq.from.Uncompressed = true // for showsSession
	var s *source
	ro := b.drains.rebalancer.round.Load()
	if ro != nil {
		s = ro.sourceOf(d.Comet)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	p, id := n.of(d.Comet), keyOf(rq.ClientID)
	moves := s != nil && p.movable(b.fleet, rq, d.Reason)
	if moves && rq.ctx == nil {
		return ro, s // it leaves the fast path, and arrives once more
	}
	// Faye's client sends the first poll of a session although it has a WebSocket, which would stay behind.
	_, again := p.away[id]
	if delete(p.away, id); !moves || !again && scanner.SeemsFayes(rq.connect()) {
		return nil, nil
	}
	return ro, s
}

// showsSession reports whether the answer to a poll accepts its connect. Otherwise anybody could make up clients that
// drive the real ones away. An answer that is too long to be kept has deliveries, unless the poll was long enough to
// be refused at such length.
func showsSession(rq *request, r *record) bool {
	if r.status != fasthttp.StatusOK || len(rq.messages) != 1 {
		return false
	}
	if r.out > wholeAnswer {
		return len(rq.messages[0].Raw) <= maxEchoed
	}
	replies, _ := bayeux.Parse(unwrapJSONP(rq.callback, r.answer))
	reply, _ := connectReply(replies)
	return reply != nil && reply.Successful
}

// pollAnswered counts the client of a poll that was not told that its session is lost.
func (b *Balancer) pollAnswered(rq *request, r *record) {
	n, c, why := b.drains.rebalancer.census.Load(), r.comet, r.reason
	if n == nil || !showsSession(rq, r) || rq.migration != nil && rq.migration.next != nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	p, id := n.of(c), keyOf(rq.ClientID)
	if max(len(p.away), len(p.fixed), len(p.browsers)) >= maxCounted {
		return
	}
	p.away[id] = time.Now()
	if browser := keyOf(b.fleet.Browser(rq.Cookie)); why != ReasonClientID && browser != 0 && p.browsers[browser] == 0 {
		p.browsers[browser] = id
	}
	if !p.movable(b.fleet, rq, why) {
		p.fixed[id] = struct{}{}
	}
}

// movable reports whether the client of a poll can be sent to a comet of the balancer's choice, and harms nobody by going.
func (p *pollers) movable(f *fleet.Fleet, rq *request, why Reason) bool {
	id, browser := keyOf(rq.ClientID), keyOf(f.Browser(rq.Cookie))
	if _, fixed := p.fixed[id]; fixed {
		return false
	}
	if browser == 0 {
		return (why == ReasonClientID || why == ReasonLearnt) && f.PlacesByLoad()
	}
	// A new cookie would cut the browser's other sessions off from their comet, unless their clientIds lead there.
	if first := p.browsers[browser]; why != ReasonClientID && first != 0 && first != id {
		p.fixed[first] = struct{}{}
		return false
	}
	return why != ReasonIP && why != ReasonNoKey
}

// clients returns how many clients c has, and how many of them are known to be unmovable.
func (n *census) clients(c *fleet.Comet) (all, fixed int) {
	for _, t := range backendOf(c).tunnels.All() {
		if o := ownerOfTunnel(t); o.hasClient() && t.Asked() == tunnel.None {
			if all++; o.fixed.Load() {
				fixed++
			}
		}
	}
	polls, fixedPolls := n.pollers(c)
	return all + polls, fixed + fixedPolls
}

// pollers is the same for the clients that poll.
func (n *census) pollers(c *fleet.Comet) (all, fixed int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	p, now := n.of(c), time.Now()
	maps.DeleteFunc(p.away, func(_ key, since time.Time) bool { return now.Sub(since) >= countTime })
	all = int(c.Load.Held.Load()) + len(p.away)
	return all, min(all, len(p.fixed))
}

func ownerOfTunnel(t tunnel.Ending) *tunnelOwner { return t.(*tunnel.Tunnel).Owner().(*tunnelOwner) }
