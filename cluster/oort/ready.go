package oort

import (
	"context"
	"time"

	"go.uber.org/zap"
)

// WaitReady waits until every comet that was known at the start is linked in both directions or cannot be reached.
// Until then, this comet and the others can miss each other's messages. WaitReady returns at the latest after
// [Config.ConfirmTimeout] or when ctx ends. After one call has timed out, WaitReady returns at once.
func (c *Cloud) WaitReady(ctx context.Context) {
	select {
	case <-c.ready:
		return
	default:
	}
	timer := time.NewTimer(c.cfg.ConfirmTimeout)
	defer timer.Stop()
	select {
	case <-c.ready:
		return
	case <-ctx.Done():
		return
	case <-timer.C:
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.setReady() {
		return
	}
	if missing := c.startingLinkURLs(); len(missing) > 0 {
		c.log.Warn("accepting clients although not all comets are linked yet", zap.Strings("missing", missing))
	} else {
		c.log.Warn("accepting clients although the other comets are not known yet")
	}
}

// setReady releases the callers of WaitReady. It returns false if the cloud was already ready. The
// lock is held.
func (c *Cloud) setReady() bool {
	select {
	case <-c.ready:
		return false
	default:
		close(c.ready)
		return true
	}
}

// checkReady marks the cloud as ready if no link is still starting. Call it only once the cluster view
// is synced.
func (c *Cloud) checkReady() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.startingLinkURLs()) == 0 {
		c.setReady()
	}
}

// maxMissing bounds the comets that are named in a log line.
const maxMissing = 10

// startingLinkURLs lists up to maxMissing comets whose links are still starting. The lock is held.
func (c *Cloud) startingLinkURLs() []string {
	var urls []string
	for u, l := range c.links {
		if len(urls) < maxMissing && c.isLinkStarting(l) {
			urls = append(urls, u)
		}
	}
	return urls
}

// isLinkStarting reports whether a link is on its way to being joined in both directions.
// One that has failed once is not. The lock is held.
func (c *Cloud) isLinkStarting(l *link) bool {
	switch l.state {
	case Dialing:
		return l.lastErr == nil
	case Handshaken, Joining:
		return l.peerID != ""
	case Joined:
		p := c.peers[l.peerID]
		return p != nil && !p.joined
	}
	return false
}

// syncedChan returns a channel that is closed when the initial view is complete. *cluster.Cluster provides
// one; for Members without Synced, the current view counts as complete.
func syncedChan(m Members) <-chan struct{} {
	if s, ok := m.(syncedMembers); ok {
		return s.Synced()
	}
	known := make(chan struct{})
	close(known)
	return known
}
