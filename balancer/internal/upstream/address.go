package upstream

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/internal/loglimit"
	"github.com/halleycomet/halley/internal/net/strictdns"
)

// address is what is known about where one comet listens. For a host name, it is the only memory of what the name
// stands for: requests, health checks and the event loops all use it, and all correct it.
type address struct {
	// Fixed after construction. The name is empty if there is nothing to look up.
	name string
	port uint16

	// Safe for any goroutine.
	Resolved   atomic.Pointer[ResolvedAddr] // nil until a connection has succeeded; changed under mu
	failureLog loglimit.Limiter
	dns        strictdns.Resolver

	pools int // how many open pools use it; guarded by Connector.mu

	mu sync.Mutex
	// Guarded by mu.
	known   []netip.AddrPort // the result of the last successful lookup, without the addresses that have refused since
	refused []netip.AddrPort // the rest of that result
	running *lookup          // nil between lookups
	wasSlow bool             // the previous lookup took longer than lookupPatience
}

// ResolvedAddr is the IP address at which a comet last accepted a connection.
type ResolvedAddr struct {
	Addr netip.AddrPort
	// Until is when the event loops must stop dialling Addr. It is zero if the comet is listed by its IP address.
	Until time.Time
}

// resolveTTL is how long the event loops, which cannot look up a name, use an address after a dial by name has reached
// it. Usually the next health check renews or replaces the address long before.
const resolveTTL = 30 * time.Second

func newAddress(hostPort string) *address {
	a := &address{failureLog: loglimit.Limiter{Every: time.Minute}}
	if literal, err := netip.ParseAddrPort(hostPort); err == nil {
		a.Resolved.Store(&ResolvedAddr{Addr: literal})
		return a
	}
	a.name, a.port = splitHostName(hostPort)
	return a
}

// AddrPort returns the comet's IP address and port. ok means that they were given literally, or that the name has led
// there recently. An outdated address is still returned, because a request may have been routed a moment before it became
// outdated, and dialling the zero address would be refused and mark the comet down.
func (a *address) AddrPort() (addr netip.AddrPort, ok bool) {
	last := a.Resolved.Load()
	if last == nil {
		return addr, false
	}
	return last.Addr, last.Until.IsZero() || time.Now().Before(last.Until)
}

// lastKnown returns the addresses to dial without a new lookup, beginning with the one that last accepted a connection.
func (a *address) lastKnown() []netip.AddrPort {
	a.mu.Lock()
	defer a.mu.Unlock()
	all := slices.Clone(a.known)
	last, _ := a.AddrPort()
	if i := slices.Index(all, last); i > 0 {
		all[0], all[i] = all[i], all[0]
	}
	return all
}

// noteConnected records that an address has accepted a connection, unless the name has moved during the dial.
func (a *address) noteConnected(to netip.AddrPort) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if slices.Contains(a.known, to) {
		a.Resolved.Store(&ResolvedAddr{Addr: to, Until: time.Now().Add(resolveTTL)})
	}
}

// noteRefused forgets an address until a lookup returns it again. The comet has left it, and whatever listens there
// next may be a stranger.
func (a *address) noteRefused(to netip.AddrPort) {
	if a.name == "" {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if slices.Contains(a.known, to) {
		a.refused = append(a.refused, to)
		a.setKnownLocked(slices.DeleteFunc(slices.Clone(a.known), func(other netip.AddrPort) bool { return other == to }))
	}
}

func (a *address) hasRefused() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.refused) > 0
}

// restoreRefused undoes noteRefused for the addresses that DNS has returned again, and ignores all others.
func (a *address) restoreRefused(returned []netip.AddrPort) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, to := range returned {
		if i := slices.Index(a.refused, to); i >= 0 {
			a.refused = slices.Delete(a.refused, i, i+1)
			a.setKnownLocked(append(slices.Clone(a.known), to))
		}
	}
}

// setKnownLocked replaces the known addresses, and keeps the event loops from dialling any other.
func (a *address) setKnownLocked(all []netip.AddrPort) {
	a.known = all
	if last, ok := a.AddrPort(); ok && !slices.Contains(all, last) {
		a.Resolved.Store(&ResolvedAddr{Addr: last, Until: PastDeadline})
	}
}

// retainAddress returns the address for a new pool. Pools for the same host name and port share one.
func (c *Connector) retainAddress(hostPort string) *address {
	c.mu.Lock()
	defer c.mu.Unlock()
	a := c.addresses[hostPort]
	if a == nil {
		a = newAddress(hostPort)
	}
	if a.name == "" {
		return a
	}
	if c.addresses == nil {
		c.addresses = make(map[string]*address)
	}
	c.addresses[hostPort] = a
	a.pools++
	return a
}

// dropAddress undoes retainAddress. With its last pool, a name is forgotten and its lookup ends.
func (c *Connector) dropAddress(hostPort string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	a := c.addresses[hostPort]
	if a == nil {
		return
	}
	a.pools--
	if a.pools == 0 {
		delete(c.addresses, hostPort)
		a.cancelLookup()
	}
}

// addressOf returns the address that the pools for hostPort share. If there is no pool, nothing will be remembered.
func (c *Connector) addressOf(hostPort string) *address {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a := c.addresses[hostPort]; a != nil {
		return a
	}
	return newAddress(hostPort)
}
