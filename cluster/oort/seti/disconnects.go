package seti

import (
	"hash/crc32"
	"sync"
	"time"

	"github.com/halleycomet/halley/comet"
)

// disconnects remembers when users were last disconnected. It goes by a short hash, so it is bounded and need not
// forget. Two users with the same hash cost at worst a second handshake.
type disconnects struct {
	mu   sync.Mutex // a leaf
	last map[uint16]time.Time
}

func hashUser(user string) uint16 { return uint16(crc32.ChecksumIEEE([]byte(user))) }

func (d *disconnects) record(user string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.last == nil {
		d.last = make(map[uint16]time.Time)
	}
	d.last[hashUser(user)] = time.Now()
}

// DisconnectedDuring reports whether [Seti.Disconnect], on any comet, has named the user since the credentials of a
// handshake were sent. They may have been revoked, so the client has to show them again. Rarely, it is true without cause.
func (s *Seti) DisconnectedDuring(user string, handshake *comet.Message) bool {
	if _, current := handshake.HeadersSent(); !current {
		return s.DisconnectedSince(user, handshake.Arrived()) // or no handshake on its WebSocket would ever succeed
	}
	return s.DisconnectedSince(user, handshake.HeadersNotBefore())
}

// DisconnectedSince is [Seti.DisconnectedDuring] for credentials that were sent at a given time.
func (s *Seti) DisconnectedSince(user string, sent time.Time) bool {
	s.disconnects.mu.Lock()
	defer s.disconnects.mu.Unlock()
	return user != "" && s.disconnects.last[hashUser(user)].After(sent)
}
