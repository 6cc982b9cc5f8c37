package oort

import (
	"iter"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
)

// maxShared limits the channels and patterns that are remembered for one session of a CometD server. Further ones are
// counted as denied.
const maxShared = 100_000

// shared returns the channels and patterns that the link's CometD server shares. The lock is held.
func (l *link) shared() map[string]bool {
	if l.sharedBy == nil {
		return nil
	}
	return l.sharedBy.observed
}

// wants reports whether the link is to subscribe to exactly this name. A CometD server is never asked for a client's channel,
// for the reasons under "Observed channels" in the package doc. The lock is held.
func (l *link) wants(name string) bool {
	in := l.cloud.interests[name]
	if l.isHalley {
		return in != nil
	}
	isStatic := in != nil && in.static
	return isStatic || l.shared()[name]
}

// wanted yields each name that the link wants, once. The lock is held.
func (l *link) wanted() iter.Seq[string] {
	return func(yield func(string) bool) {
		for name := range l.shared() {
			if !yield(name) {
				return
			}
		}
		for name := range l.cloud.interests {
			if !l.shared()[name] && l.wants(name) && !yield(name) {
				return
			}
		}
	}
}

// handlePeerObserve takes a CometD server's subscribe to, or unsubscribe from, one channel or pattern at this comet.
func (c *Cloud) handlePeerObserve(sessionID, name string, observes bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.sessions[sessionID]
	if p == nil || !isObservable(name) {
		return
	}
	name = strings.Clone(name) // The name must not keep its whole request in memory.
	switch {
	case !observes:
		delete(p.observed, name)
	case len(p.observed) < maxShared:
		p.observed[name] = true
	default:
		c.counts.denied.Add(1)
		c.warnLimited("shared-full", "a CometD server observes too many channels; this comet does not subscribe to the rest",
			zap.String("url", p.url), zap.String("channel", name), zap.Int("limit", maxShared))
		return
	}
	for _, l := range c.links {
		if l.sharedBy == p {
			l.markDirty(name)
		}
	}
	if !observes {
		c.releaseAllWaiters()
	}
}

// share makes the link follow what its CometD server observes in the session p, or nothing if p is nil. The link goes on
// using that list when the session has ended, so that a break in the server's link does not interrupt ours. The lock is held.
func (l *link) share(p *peer) {
	former := l.shared()
	l.sharedBy = p
	for _, names := range []map[string]bool{former, l.shared()} {
		for name := range names {
			l.markDirty(name)
		}
	}
	l.cloud.releaseAllWaiters()
}

// shareAfterHandshake chooses the list for a new session of the link. That of an earlier incarnation is dropped: a server
// that is starting may not have set up those channels yet. The lock is held.
func (l *link) shareAfterHandshake() {
	isSameIncarnation := l.sharedBy != nil && l.sharedBy.id == l.peerID
	if isSameIncarnation {
		return
	}
	p := l.cloud.peers[l.peerID]
	if hasJoined := p != nil && p.joined; l.isHalley || !hasJoined {
		p = nil
	}
	l.share(p)
}

// forwarding returns the state of the subscriptions that bring a client's channel or pattern over the link. A channel that
// a CometD server does not share counts as confirmed, because there is nothing to wait for. The lock is held.
func (l *link) forwarding(channel string) subscription {
	if l.isHalley || l.wants(channel) {
		return l.subscriptions[channel]
	}
	if l.sharedBy == nil {
		return 0 // Only the server's join tells what it shares.
	}
	// One confirmed pattern that covers the channel is enough. Otherwise, each carrier must have its reply.
	state := subscriptionConfirmed
	for _, name := range l.carriers(channel) {
		switch l.subscriptions[name] {
		case subscriptionConfirmed:
			if bayeux.Covers(name, channel) {
				return subscriptionConfirmed
			}
		case subscriptionDenied:
			if state == subscriptionConfirmed {
				state = subscriptionDenied
			}
		default:
			state = subscriptionSent
		}
	}
	return state
}

// carriers returns the names that a link to a CometD server wants, and that match some or all messages of a channel or
// pattern. The lock is held.
func (l *link) carriers(channel string) []string {
	names := bayeux.Covering(channel)
	if bayeux.IsWild(channel) {
		for name := range l.shared() {
			if bayeux.Covers(channel, name) {
				names = append(names, name)
			}
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return !l.wants(name) })
}

// logIfUnshared explains, once for each link, why a client hears nothing from a CometD server. It is no warning, because
// the channel may be meant for comets alone. The lock is held.
func (l *link) logIfUnshared(channel string) {
	if l.sharedBy == nil || l.hasLoggedUnshared || len(l.carriers(channel)) > 0 {
		return
	}
	l.hasLoggedUnshared = true
	l.cloud.log.Info("a CometD server does not forward a client's channel; if it should, add the channel to oort.channels or oort-channels",
		zap.String("url", l.url), zap.String("channel", channel))
}
