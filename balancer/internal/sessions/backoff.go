package sessions

import (
	"hash/maphash"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/internal/web/tarpit"
)

const (
	// shortLife is the maximum age at which a lost session counts as short-lived.
	shortLife = 10 * time.Second
	// returnTime is how soon a client is expected back after being told to handshake.
	returnTime = 2 * time.Second
)

// Backoff slows down clients that lose every session right after the handshake and are told to
// handshake again, such as clients without cookies whose comets do not gossip, or clients that a comet's
// policy throws out. It delays the answer that reports the loss, for longer each time.
//
// The next session may begin on another connection, so the client is recognised only by address and
// timing: the first handshake from an address that was just told of a loss inherits its count. Other
// clients behind that address are not delayed, even when a comet dies and they all lose their sessions at
// once.
//
// Both tables have a fixed size, and newer entries overwrite older ones.
type Backoff struct {
	seed maphash.Seed
	// until is when the last session that could be delayed becomes older than shortLife, in Unix nanoseconds, or 0 if
	// there is none.
	until atomic.Int64

	mu sync.Mutex
	// Guarded by mu.
	sessions [4096]youngSession
	losses   [1024]recentLoss
}

// youngSession is one that began lately.
type youngSession struct {
	id    uint64 // the hash of its clientId
	began time.Time
	lost  int // consecutive sessions that its client lost before this one
}

// recentLoss is an address whose client was told that its session is lost.
type recentLoss struct {
	ip   netip.Addr
	lost int
	told time.Time
}

// isReturning reports whether a handshake from ip at now counts as this client returning.
func (l *recentLoss) isReturning(ip netip.Addr, now time.Time) bool {
	return l.ip == ip && !now.Before(l.told) && now.Sub(l.told) <= returnTime
}

// NewBackoff returns an empty table.
func NewBackoff() *Backoff {
	return &Backoff{seed: maphash.MakeSeed()}
}

func (b *Backoff) sessionSlot(clientID string) (*youngSession, uint64) {
	h := maphash.String(b.seed, clientID)
	return &b.sessions[h%uint64(len(b.sessions))], h
}

func (b *Backoff) lossSlot(ip netip.Addr) *recentLoss {
	return &b.losses[maphash.Comparable(b.seed, ip)%uint64(len(b.losses))]
}

// NoteSession notes that a comet has made a session for a client of that address.
func (b *Backoff) NoteSession(ip netip.Addr, clientID string, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	slot, h := b.sessionSlot(clientID)
	*slot = youngSession{id: h, began: now}
	if l := b.lossSlot(ip); l.isReturning(ip, now) {
		slot.lost = l.lost
		*l = recentLoss{}
		b.until.Store(now.Add(shortLife).UnixNano())
	}
}

// NoteLoss notes that a client of that address is told that its session is lost, and returns
// how long that answer is to wait.
func (b *Backoff) NoteLoss(ip netip.Addr, clientID string, now time.Time) (delay time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	slot, h := b.sessionSlot(clientID)
	young := *slot
	if young.id != h || now.Sub(young.began) > shortLife {
		return 0
	}
	*slot = youngSession{}
	if young.lost > 0 {
		delay = min(tarpit.Longest, tarpit.First<<min(young.lost-1, 10))
	}
	told := now.Add(delay)
	if l := b.lossSlot(ip); l.ip != ip || now.Sub(l.told) > returnTime || young.lost >= l.lost {
		*l = recentLoss{ip, young.lost + 1, told}
	}
	return delay
}

// MayDelay reports whether the answer to a poll of this session may need a delay. It takes no lock while
// there is no such session.
func (b *Backoff) MayDelay(clientID string) bool {
	until := b.until.Load()
	if until == 0 {
		return false
	}
	if time.Now().UnixNano() > until {
		b.until.CompareAndSwap(until, 0)
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	slot, h := b.sessionSlot(clientID)
	return slot.id == h && slot.lost > 0
}
