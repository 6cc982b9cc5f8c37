package upstream

import (
	"net/netip"
	"time"
)

// This file tracks a comet's address and when the comet was last reached.

// Plain tells whether the comet is reached by event loops: over plain TCP, at an address
// that needs no name to be looked up.
func (u *Pool) Plain() bool {
	_, ok := u.Literal()
	return ok && u.CertName == "" && u.proxy == ProxyOff
}

// NameTime is how long a resolved address is cached.
const NameTime = 30 * time.Second

// Seen is the address that a name resolved to.
type Seen struct {
	Addr netip.AddrPort
	At   time.Time
}

// Literal returns the comet's IP address and port, if they were given literally or the name was dialled
// recently.
func (u *Pool) Literal() (addr netip.AddrPort, ok bool) {
	s := u.Seen.Load()
	if s == nil {
		return addr, false
	}
	return s.Addr, s.At.IsZero() || time.Since(s.At) <= NameTime
}

// Reach notes that a connection was made, at that time or later.
func (u *Pool) Reach(now time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if now.After(u.reached) {
		u.reached = now
	}
}

// ReachedSince reports whether any connection succeeded after t. If so, other failed dials mean that the
// comet is overloaded rather than gone.
func (u *Pool) ReachedSince(t time.Time) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.reached.After(t)
}
