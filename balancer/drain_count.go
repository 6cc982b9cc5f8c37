package balancer

import (
	"strings"
	"sync"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// A drain or a rebalancing counts each client once, when it has left. A client that is dismissed, or whose WebSocket is closed,
// has left at once. A session that is released has not, because its comet may take it back and release it again.

// releaseOutcomeTime is how long a released session may take to be found at a comet. After that, its move has failed or
// its client is gone, so it has left too.
const releaseOutcomeTime = movewire.SearchTime + 3*time.Second

// releasedClient identifies a client by its WebSocket if that stays open, and otherwise by its clientId.
type releasedClient struct {
	socket   *webSocket
	clientID string
}

func releasedClientOf(rq *request) releasedClient {
	if s := rq.wait.socket; s != nil {
		return releasedClient{socket: s}
	}
	return releasedClient{clientID: strings.Clone(rq.ClientID)}
}

func (c releasedClient) method() moveMethod {
	if c.socket != nil {
		return movedByTunnel
	}
	return movedByPoll
}

// openReleases has the releases of a drain whose outcome is not known yet. The drain's rate and releaseOutcomeTime limit
// their number. Its zero value is ready.
type openReleases struct {
	mu sync.Mutex
	// Guarded by mu.
	since map[releasedClient]time.Time
}

func (r *openReleases) add(c releasedClient) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.since == nil {
		r.since = map[releasedClient]time.Time{}
	}
	r.since[c] = time.Now()
}

// settleRelease ends the open release of a client, if it has one.
func (dr *drain) settleRelease(c releasedClient, hasLeft bool) {
	dr.releases.mu.Lock()
	defer dr.releases.mu.Unlock()
	if _, isOpen := dr.releases.since[c]; isOpen && hasLeft {
		dr.countMoved(c.method())
	}
	delete(dr.releases.since, c)
}

// settleOldReleases counts the clients whose releases have been open for at least minAge, and returns how many others are open.
func (dr *drain) settleOldReleases(minAge time.Duration) (open int) {
	dr.releases.mu.Lock()
	defer dr.releases.mu.Unlock()
	for c, since := range dr.releases.since {
		if time.Since(since) >= minAge {
			dr.countMoved(c.method())
			delete(dr.releases.since, c)
		}
	}
	return len(dr.releases.since)
}

// countMoved counts a client in the drain's status and in the metrics.
func (dr *drain) countMoved(how moveMethod) {
	backendOf(dr.comet.Current()).counts.moved[how].Inc()
	dr.moved[how].Add(1)
}

// countDismissedPoll counts a client that is told to handshake in the reply to its poll.
func (dr *drain) countDismissedPoll(rq *request, isForced bool) {
	dr.settleRelease(releasedClientOf(rq), false) // An earlier release must not count as well.
	dr.countMoved(movedByPoll)
	if isForced {
		dr.countMoved(movedByForce)
	}
}

// drainOf returns the drain that takes clients off c, which may be part of a rebalancing, or nil.
func (m *drainManager) drainOf(c *fleet.Comet) *drain {
	c = c.Current()
	if dr := backendOf(c).drain.Load(); dr != nil {
		return dr
	}
	if ro := m.rebalancer.round.Load(); ro != nil {
		for _, s := range ro.sources {
			if s.drain.comet == c {
				return s.drain
			}
		}
	}
	return nil
}

// noteTunnelEnd counts the client of a tunnel that a drain or a rebalancing has ended, whichever side has closed it.
func (m *drainManager) noteTunnelEnd(o *tunnelOwner, t tunnel.Closer, why tunnel.CloseReason) {
	if why != tunnel.Draining && t.GracefulReason() != tunnel.Draining {
		return
	}
	followsSession := o.isDetached && o.absence != ""
	switch dr := m.drainOf(o.comet); {
	case dr == nil: // The drain has ended while the tunnel was closing.
		backendOf(o.comet.Current()).counts.moved[movedByTunnel].Inc()
	case followsSession:
		dr.releases.add(releasedClient{socket: o.socket})
	default:
		dr.countMoved(movedByTunnel)
	}
}

// noteSessionFound records at which comet a search has found the session of a request. from is the comet that has
// declined to serve the request, or nil.
func (m *drainManager) noteSessionFound(rq *request, from, at *fleet.Comet) {
	if from == nil {
		return
	}
	if dr := m.drainOf(from); dr != nil {
		dr.settleRelease(releasedClientOf(rq), at.Current() != from.Current())
	}
}
