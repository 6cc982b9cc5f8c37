package balancer

// socketState says what becomes of the messages that a [webSocket]'s client sends next.
type socketState uint8

const (
	// socketDeciding: it has a comet, but its first message is held back, because it may belong to another.
	socketDeciding socketState = iota
	// socketRelaying: its comet gets them.
	socketRelaying
	// socketRedirected: its first message names a session on another comet, to which it is on its way.
	socketRedirected
	// socketWithoutSession: it has left its comet. A handshake leads to the next one, and the session that it had is lost.
	socketWithoutSession
	// socketResuming: it has left its comet, but the session goes on. Any of its messages leads to the next comet.
	socketResuming
	// socketStale: a handshake was refused while its upgrade may be outdated, so it is to be closed.
	socketStale
)

// socketEvent is what happens to a webSocket.
type socketEvent uint8

const (
	// socketAttached: a tunnel to a comet has been opened for it.
	socketAttached socketEvent = iota
	// socketSettled: its first message is for that comet.
	socketSettled
	// socketNamesOtherComet: its first message is for a session on another comet.
	socketNamesOtherComet
	// socketLosesSession: its session is lost, or it has none and the comet is not to get its handshake.
	socketLosesSession
	// socketKeepsSession: its comet is lost or leaves, and other comets can go on with the session.
	socketKeepsSession
	// socketRefused: the comet or the balancer has refused a handshake, perhaps for the age of the upgrade's credentials.
	socketRefused
)

// hasComet reports whether the WebSocket is in a tunnel.
func (s socketState) hasComet() bool { return s == socketDeciding || s == socketRelaying }

// after returns the state after an event. An event that does not apply changes nothing.
func (s socketState) after(e socketEvent) socketState {
	switch {
	case e == socketAttached && s != socketStale:
		return socketDeciding
	case e == socketSettled && s == socketDeciding:
		return socketRelaying
	case e == socketNamesOtherComet && s == socketDeciding:
		return socketRedirected
	case e == socketLosesSession && s.hasComet():
		return socketWithoutSession
	case e == socketKeepsSession && s.hasComet():
		return socketResuming
	case e == socketRefused && s.hasComet():
		return socketStale
	}
	return s
}

// apply is the only place where a webSocket's state changes. A saved handshake waits for the next comet when the present one is left.
func (s *webSocket) apply(e socketEvent) {
	s.state = s.state.after(e)
	if !s.state.hasComet() {
		s.prepareReattach()
		if s.savedHandshake != "" && s.state != socketStale {
			s.reattach.waitingFrames = []byte(s.savedHandshake)
			s.reattach.waitingSince = s.owner.waitingSince()
		}
	}
	s.savedHandshake = ""
}
