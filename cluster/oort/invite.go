package oort

import (
	"time"

	"go.uber.org/zap"
)

// inviteBack shakes hands anew with a server that answers but has no link to this comet, since a handshake is what makes
// CometD dial. It tells after what time to look again (0: never). The lock is held.
func (c *Cloud) inviteBack(l *link, now time.Time) time.Duration {
	due := l.invitationDue()
	if due.IsZero() {
		return 0
	}
	if now.Before(due) {
		return due.Sub(now)
	}
	c.log.Debug("a comet does not link back; shaking hands anew", zap.String("url", l.url))
	l.goodbye = time.Time{}
	c.restart(l)
	return 0
}

// invitationDue returns when to shake hands anew, or zero if there is no reason to. The lock is held.
func (l *link) invitationDue() time.Time {
	switch {
	case l.halley: // it dials by itself
	case !l.state.connected(), l.peerID == "", l.cloud.peers[l.peerID] != nil:
	case l.goodbye.IsZero() && l.state == Handshaken:
		return l.since.Add(l.cloud.cfg.MaxNetworkDelay)
	case !l.goodbye.IsZero() && (l.static || l.oldJoin): // any other server means its goodbye
		// Not at once: CometD answers our goodbye with its own, and the two would never end.
		return l.goodbye.Add(l.cloud.cfg.JoinRetry)
	}
	return time.Time{}
}
