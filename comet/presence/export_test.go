package presence

import (
	"time"

	"github.com/halleycomet/halley/comet"
)

// Update is a subscription's event that comes late.
func (p *Presence) Update(session *comet.Session, channel string) {
	p.updateSubscription(session, channel)
}

// Check is the consistency check.
func (p *Presence) Check() error { return p.consistencyCheck() }

// Orphan keeps a user for so long, as if their comet had left.
func (p *Presence) Orphan(channel, user string, d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keepOrphanLocked(pairOf(roomOf(channel), user), time.Now().Add(d))
}

// Kept returns the number of entries in all tables about users and watchers.
func (p *Presence) Kept() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.rooms) + p.pairs + len(p.seats) + len(p.stays) + p.ending.Len() + len(p.perUser) + p.bytes + len(p.unshared) +
		len(p.parts) + p.sharedEntries + len(p.gone) + len(p.orphans) + len(p.audiences) + len(p.due) + p.watchers
}
