package move

import (
	"cmp"
	"time"

	"github.com/halleycomet/halley/internal/web/movewire"
)

const (
	// maxTakeBacks is how often a session may be taken back before it counts as unable to move.
	maxTakeBacks = 5
	// takeBackMemory is how long that count is kept.
	takeBackMemory = 5 * time.Minute
	// takeBackRest is how long a session that was taken back is served before its next release.
	takeBackRest = 3 * time.Second
)

// TakeBack has a released session stay, unless its cut has been sent. The reason counts if no attempt has failed.
func (m *Mover) TakeBack(mv *Move, why movewire.Reason) {
	var claimed claimant
	mv.update(func() {
		if mv.step > stepClaimed || mv.failure != "" {
			return
		}
		claimed = mv.partner
		mv.reopenLocked(cmp.Or(mv.attempts.lastFailure, why))
		mv.step = stepClaimed
		mv.partner = claimant{id: m.cluster.ID(), tag: string(m.cfg.Tag)}
	})
	if claimed.claim != 0 {
		m.sendReopen(mv.id, claimed, why)
	}
}

func (d *departure) isTakenBack() bool {
	return d.holds(func() bool { return d.partner.id == d.mover.cluster.ID() })
}

// TakeBacks is what a session remembers of moves that have come to nothing. Its zero value stands for none.
type TakeBacks struct {
	count int
	last  time.Time
	why   movewire.Reason
}

func (t TakeBacks) recent() TakeBacks {
	if time.Since(t.last) < takeBackMemory {
		return t
	}
	return TakeBacks{}
}

// Add returns t with one more, which has just happened.
func (t TakeBacks) Add(why movewire.Reason) TakeBacks {
	return TakeBacks{count: t.recent().count + 1, last: time.Now(), why: why}
}

// LastReason says why the session was taken back, if that was not long ago.
func (t TakeBacks) LastReason() movewire.Reason { return t.recent().why }

// Obstacle says why the earlier moves rule out a release now, and whether that may pass.
func (t TakeBacks) Obstacle() (why movewire.Reason, mayPass bool) {
	t = t.recent()
	mayTryAgain := t.count < maxTakeBacks
	if mayTryAgain && time.Since(t.last) >= takeBackRest {
		return "", false
	}
	return t.why, mayTryAgain
}
