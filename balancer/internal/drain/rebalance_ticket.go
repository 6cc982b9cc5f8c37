package drain

import (
	"slices"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
)

const (
	// ticketLifetime is how long a client that was told to move has to begin its next session. It may do so through another
	// balancer.
	ticketLifetime = 10 * time.Second
	// maxTickets limits the clients that are on their way. No more are told to move meanwhile.
	maxTickets = 4096
)

// ticket names the next comet of a client that was told to move. The client is recognized by its WebSocket if that stays
// open, or by its cookie. If it has neither, any session that would be placed by load does as well.
type ticket struct {
	to      *fleet.Comet
	socket  Socket
	browser Key
	issued  time.Time
}

// issueTicket gives a client of s a ticket, and returns the comet that it names. It returns nil if the client stays.
func (ro *round) issueTicket(s *source, t ticket) *fleet.Comet {
	ro.mu.Lock()
	defer ro.mu.Unlock()
	best := ro.emptiestTarget()
	if best == nil || s.left == 0 {
		return nil
	}
	s.left--
	best.took++
	ro.issued++
	ro.budget--
	t.to, t.issued = best.comet, time.Now()
	ro.tickets = append(ro.tickets, t)
	return t.to
}

// returnTicket undoes issueTicket for a client that stays for now. t names the comet that issueTicket has returned.
func (ro *round) returnTicket(s *source, t ticket) {
	ro.takeTicket(func(other ticket) bool {
		return other.socket == t.socket && other.browser == t.browser && other.to == t.to
	})
	ro.mu.Lock()
	defer ro.mu.Unlock()
	ro.issued--
	if ro.budget == 0 { // The round may have been stopped. Otherwise the next one counts again.
		return
	}
	ro.budget++
	s.left++
	for _, to := range ro.targets {
		if to.comet == t.to {
			to.took--
		}
	}
}

// takeTicket removes the first ticket that matches, and returns its comet if that is still healthy.
func (ro *round) takeTicket(matches func(ticket) bool) *fleet.Comet {
	ro.mu.Lock()
	defer ro.mu.Unlock()
	i := slices.IndexFunc(ro.tickets, matches)
	if i < 0 {
		return nil
	}
	to := ro.tickets[i].to
	ro.tickets = slices.Delete(ro.tickets, i, i+1)
	if !to.Is(lifecycle.Healthy) {
		return nil
	}
	return to
}

// Steer redirects a request that begins a session, if its client has a ticket. That uses the ticket up.
func (m *Manager) Steer(keys *fleet.RoutingKeys, s Socket, d fleet.Decision) fleet.Decision {
	ro := m.rebalancer.round.Load()
	if ro == nil || d.Comet == nil {
		return d
	}
	browser := m.BrowserOf(keys.Cookie)
	to := ro.takeTicket(func(t ticket) bool {
		if s != nil {
			return t.socket == s
		}
		return t.browser == browser && (browser != 0 || d.Reason == fleet.ReasonPlacedLoad)
	})
	if to == nil {
		return d
	}
	return m.fleet.Steer(keys, d, to)
}

// NextComet returns the comet that a rebalancing has chosen for a released session, or nil. chosen is [Plan.Next].
// That uses the ticket up.
func (m *Manager) NextComet(keys *fleet.RoutingKeys, s Socket, chosen *fleet.Comet) *fleet.Comet {
	ro := m.rebalancer.round.Load()
	if ro == nil || (s == nil && chosen == nil) {
		return chosen
	}
	browser := m.BrowserOf(keys.Cookie)
	return ro.takeTicket(func(t ticket) bool {
		if s != nil {
			return t.socket == s
		}
		return t.socket == nil && t.browser == browser && t.to == chosen
	})
}

// RenewTicket leads the next session of a browser to a comet, if a rebalancing runs.
func (m *Manager) RenewTicket(browser Key, to *fleet.Comet) {
	ro := m.rebalancer.round.Load()
	if ro == nil || browser == 0 {
		return
	}
	ro.mu.Lock()
	defer ro.mu.Unlock()
	if len(ro.tickets) < maxTickets {
		ro.tickets = append(ro.tickets, ticket{to: to, browser: browser, issued: time.Now()})
	}
}
