package upstream

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/loglimit"
	"github.com/halleycomet/halley/internal/net/strictdns"
)

// address is what is known about where one comet listens. For a host name, it is the only memory of what the name
// stands for: requests, health checks and the event loops all use it, and all correct it.
type address struct {
	// Fixed after construction. The name is empty if there is nothing to look up.
	name       string
	port       uint16
	endLookups context.CancelFunc

	// Safe for any goroutine.
	Resolved   atomic.Pointer[ResolvedAddr] // nil until a connection has succeeded; changed under mu
	wasSlow    atomic.Bool                  // the previous lookup took longer than lookupPatience
	failureLog loglimit.Limiter
	dns        strictdns.Resolver

	pools int // how many open pools use it; guarded by Connector.mu

	mu sync.Mutex // keeps Resolved in step with the name's addresses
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

// lookupPatience is how long dials wait for a lookup if they could do without it.
const lookupPatience = 100 * time.Millisecond

func (c *Connector) newAddress(hostPort string) *address {
	a := &address{failureLog: loglimit.Limiter{Every: time.Minute}}
	if literal, err := netip.ParseAddrPort(hostPort); err == nil {
		a.Resolved.Store(&ResolvedAddr{Addr: literal})
		return a
	}
	a.name, a.port = strictdns.SplitName(hostPort)
	a.dns.KeepIfUnknown = true // A working server must not lose its sessions to an error in DNS.
	a.dns.Life, a.endLookups = context.WithCancel(context.Background())
	a.dns.AfterLookup = func(took time.Duration, err error) { a.noteLookup(c.Log, took, err) }
	a.dns.TestLookup = c.lookupIPAddr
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

// resolve returns the addresses to dial. If the last ones stand in, the first is the one that last accepted a connection.
func (a *address) resolve(ctx context.Context, patience time.Duration) ([]netip.Addr, error) {
	if a.wasSlow.Load() {
		patience = 0
	}
	last, _ := a.AddrPort()
	return a.dns.Resolve(ctx, a.name, patience, last.Addr())
}

func (a *address) noteLookup(log *zap.Logger, took time.Duration, err error) {
	a.wasSlow.Store(took > lookupPatience)
	a.expireIfLeft()
	if err == nil || log == nil {
		return
	}
	text := "DNS lookup failed; no address of the server is known"
	fields := []zap.Field{zap.String("name", a.name), zap.Error(err)}
	if known := a.dns.Known(a.name); len(known) > 0 {
		text = "DNS lookup failed; using the server's last known address"
		fields = append(fields, zap.Stringer("address", netip.AddrPortFrom(known[0], a.port)))
	}
	a.failureLog.Log(log, zap.WarnLevel, text, fields...)
}

// noteConnected records that an address has accepted a connection, unless the name has moved during the dial.
func (a *address) noteConnected(to netip.AddrPort) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if slices.Contains(a.dns.Known(a.name), to.Addr()) {
		a.Resolved.Store(&ResolvedAddr{Addr: to, Until: time.Now().Add(resolveTTL)})
	}
}

// noteRefused forgets an address until a lookup returns it again. The comet has left it, and whatever listens there
// next may be a stranger.
func (a *address) noteRefused(to netip.AddrPort) {
	if a.name != "" {
		a.dns.Forget(a.name, to.Addr())
		a.expireIfLeft()
	}
}

// expireIfLeft keeps the event loops from dialling an address that the name no longer has.
func (a *address) expireIfLeft() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if last, ok := a.AddrPort(); ok && !slices.Contains(a.dns.Known(a.name), last.Addr()) {
		a.Resolved.Store(&ResolvedAddr{Addr: last, Until: PastDeadline})
	}
}

// retainAddress returns the address for a new pool. Pools for the same host name and port share one.
func (c *Connector) retainAddress(hostPort string) *address {
	c.mu.Lock()
	defer c.mu.Unlock()
	a := c.addresses[hostPort]
	if a == nil {
		a = c.newAddress(hostPort)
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
		a.endLookups()
	}
}

// addressOf returns the address that the pools for hostPort share. If there is no pool, nothing will be remembered.
func (c *Connector) addressOf(hostPort string) *address {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a := c.addresses[hostPort]; a != nil {
		return a
	}
	return c.newAddress(hostPort)
}
