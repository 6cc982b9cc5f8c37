package oort

import "context"

// A checkpoint is a place in what a component sends to its counterparts, which tell it when they have read that far. The numbers
// grow, and zero is none. Only Seti has checkpoints, so the cloud keeps one number for each peer.

// AwaitCheckpoint waits until Halley's other comets have reached a checkpoint, within the limits of [Cloud.Confirmed]. It reports
// whether all comets that have joined did, apart from those that are presumed dead.
func (c *Cloud) AwaitCheckpoint(ctx context.Context, checkpoint uint64) (isReached bool) {
	c.await(ctx, confirmation{checkpoint: checkpoint})
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.peers {
		if p.joined && p.checkpoint < checkpoint {
			if l := c.linkTo(p.url); l != nil && !l.isPresumedDead() {
				return false
			}
		}
	}
	return true
}

// NoteCheckpoint records that a member has reached a checkpoint, and thus all earlier ones.
func (c *Cloud) NoteCheckpoint(from Member, checkpoint uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.peers[from.ID]
	if p == nil {
		return
	}
	p.checkpoint, p.isLate = max(p.checkpoint, checkpoint), false
	if l := c.linkTo(p.url); l != nil {
		l.noteAnswer()
	}
	for what := range c.confirmWaits {
		if what.checkpoint != 0 {
			c.releaseWaiters(what)
		}
	}
}

// owesCheckpoint reports whether the link's comet is expected to reach a checkpoint, and has not yet. A CometD server knows no
// checkpoints, and a comet that has not joined here gets none. The lock is held.
func (l *link) owesCheckpoint(checkpoint uint64) bool {
	p := l.cloud.peers[l.peerID]
	isAwaited := l.isHalley && p != nil && p.joined && !p.isLate
	return isAwaited && p.checkpoint < checkpoint
}
