package tunnel

// This file finds out whether the client has got everything. Only its own close proves that. Until then, data may wait in
// a kernel or a proxy, where the reset that follows an early close would discard it.

// hasClientClosed reports whether the client has sent a close frame, or has ended its connection.
func (r *relay) hasClientClosed() bool {
	return r.isClientGone || r.clientFrames.Closed()
}

// waitsForDelivery reports whether the time limits of a close are suspended.
func (r *relay) waitsForDelivery() bool {
	return !r.hasClientClosed() && r.owner.AwaitsDelivery()
}

// reportCutOff tells the owner, at most once, that the client may lack messages.
func (r *relay) reportCutOff() {
	if !r.isCutOff {
		r.isCutOff = true
		r.owner.OnCutOff()
	}
}

// giveUpOnClient is called when the client is no longer waited for.
func (r *relay) giveUpOnClient() {
	if !r.hasClientClosed() {
		r.reportCutOff()
	}
}
