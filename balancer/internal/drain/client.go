package drain

import (
	"hash/maphash"

	"github.com/halleycomet/halley/balancer/internal/arrival"
	"github.com/halleycomet/halley/balancer/internal/fleet"
)

// This file recognizes a client that has left when it shows up at another comet.

// Key stands for a clientId or a browser, in a size that does not depend on the client. 0 is none.
type Key uint64

var keySeed = maphash.MakeSeed()

func keyOf(s string) Key {
	if s == "" {
		return 0
	}
	return Key(maphash.String(keySeed, s))
}

// BrowserOf returns the key of the browser that has a value as its cookie.
func (m *Manager) BrowserOf(cookie string) Key { return keyOf(m.fleet.BrowserID(cookie)) }

// Identify returns what a moved client is recognized by when it handshakes again.
func (m *Manager) Identify(keys *fleet.RoutingKeys) arrival.Client {
	return arrival.Client{uint32(keyOf(keys.Affinity)), uint32(m.BrowserOf(keys.Cookie)), uint32(maphash.Comparable(keySeed, keys.IP))}
}

// NoteHandshake records what has happened to a client's handshake at a comet, and reports whether that client was moved.
func (m *Manager) NoteHandshake(c arrival.Client, at *fleet.Comet, e arrival.Event) (wasMoved bool) {
	return m.arrivals.Note(c, at.NameTag, e)
}

// BeginClaim records that a comet is told to take over a session that from has released. The caller calls end once, with the
// outcome. It is nil unless clients are being taken off that comet.
func (m *Manager) BeginClaim(from *fleet.Comet) (end func(hasMoved bool)) {
	if dr := m.drainOrRebalancingOf(from); dr != nil {
		return dr.arrivals.BeginClaim()
	}
	return nil
}
