package oort

// SteadyLinks returns the comets whose messages arrive here, by their IDs. Each has a number that changes whenever its link
// breaks. steady is false while any other link has a session, or one has not confirmed that it forwards the channels.
// A broken link to a comet that the gossip has given up does not count. A *node.Node needs this to move sessions.
func (c *Cloud) SteadyLinks(channels ...string) (links map[string]uint64, steady bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	links = make(map[string]uint64, len(c.links))
	steady = !c.closing
	for _, l := range c.links {
		switch l.state {
		case Joined:
			links[l.peerID] = l.session
			steady = steady && l.forwardsAll(channels)
		case Handshaken, Joining, Broken:
			steady = steady && l.isPresumedDead()
		case Dialing, Refused, Duplicate, Closed:
		}
	}
	return links, steady
}

// forwardsAll reports whether the peer has confirmed each of the channels that can be observed. The lock is held.
func (l *link) forwardsAll(channels []string) bool {
	for _, channel := range channels {
		if isObservable(channel) && l.forwarding(channel) != subscriptionConfirmed {
			return false
		}
	}
	return true
}

// Hears reports whether the messages of the comet with this Oort URL arrive here now.
func (c *Cloud) Hears(url string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.linkTo(url)
	return l != nil && l.state == Joined
}
