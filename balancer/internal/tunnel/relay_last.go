package tunnel

// This file forwards what a client has sent before it left. A page that is closed does not wait for replies, so its last
// publishes can still be unread when a write to it fails.

// stopWritingToClient ends the tunnel once the comet has the client's last bytes, and after Linger at the latest.
func (r *relay) stopWritingToClient() {
	if r.clientUnwritable || !r.mayForwardLastBytes() {
		r.closeBoth()
		return
	}
	r.clientUnwritable, r.cannotDetach = true, true
	r.setLingerTimeout(clientSide)
	r.driver.wakeLater() // The caller may be in the middle of the client's bytes.
}

func (r *relay) mayForwardLastBytes() bool {
	return !r.up.atEOF && !r.cometUnwritable && !r.isClientReadPaused()
}

// forwardLastBytes is all that a tunnel still does after stopWritingToClient.
func (r *relay) forwardLastBytes() {
	if r.finished {
		return
	}
	r.up.mayRead, r.up.hungUp = true, true
	if r.up.backlog != nil {
		r.flush(&r.up)
	} else {
		r.pump(&r.up)
	}
	if !r.mayForwardLastBytes() {
		r.closeBoth()
	}
}
