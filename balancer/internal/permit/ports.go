package permit

// Shares of the local ports for a comet, in percent.
const (
	// reopenShare is where a comet that was full has headroom again.
	reopenShare = 85
	// sessionShare is where new sessions stop. Some that were admitted are yet to send their polls.
	sessionShare = 90
	// heldShare is the most that polls and WebSockets get. The rest is for publishes and health checks.
	heldShare = 95
)

// SetPorts sets how many connections to the comet the system has ports for. 0, as at first, is no limit.
func (l *Limiter) SetPorts(n int) { l.ports.Store(int64(n)) }

// HasPortForSession reports whether another session leaves enough ports for the existing ones.
func (l *Limiter) HasPortForSession() bool { return l.isBelowPortShare(l.conns.Load(), sessionShare) }

// hasPortFor reports whether u may take another port. Concurrent callers may exceed the share by one each.
func (l *Limiter) hasPortFor(u Use) bool {
	return u == Request || l.isBelowPortShare(l.inUse[Poll].Load()+l.inUse[Tunnel].Load(), heldShare)
}

func (l *Limiter) isBelowPortShare(n, percent int64) bool {
	ports := l.ports.Load()
	return ports == 0 || n*100 < ports*percent
}
