package oort

import (
	"time"

	"go.uber.org/zap"
)

// promptLinkBack repeats the handshake with a server that answers but has no link to this comet, since a handshake is what
// makes CometD dial. It returns when to check again (0: never). The lock is held.
func (c *Cloud) promptLinkBack(l *link, now time.Time) time.Duration {
	due := l.promptDue()
	if due.IsZero() {
		return 0
	}
	if now.Before(due) {
		return due.Sub(now)
	}
	c.log.Debug("a comet does not link back; shaking hands anew", zap.String("url", l.url))
	l.goodbyeAt = time.Time{}
	c.restartLink(l)
	return 0
}

// promptDue returns when to repeat the handshake, or zero if there is no reason to. The lock is held.
func (l *link) promptDue() time.Time {
	switch {
	case l.isHalley: // it dials by itself
	case !l.state.isConnected(), l.peerID == "", l.cloud.peers[l.peerID] != nil:
	case l.goodbyeAt.IsZero() && l.state == Handshaken:
		return l.since.Add(l.cloud.cfg.MaxNetworkDelay)
	case !l.goodbyeAt.IsZero() && (l.static || l.oldJoin): // the goodbye of any other server is final
		// Not at once: CometD answers our goodbye with its own, and the two would never end.
		return l.goodbyeAt.Add(l.cloud.cfg.JoinRetry)
	}
	return time.Time{}
}
