package tunnel

import (
	"slices"
	"time"
)

// This file finds out whether the client has got everything. A message is undelivered until the client's side has
// acknowledged its bytes. The client is cut off if a message is dropped, or is undelivered when either side gives up.
// A close also waits for replies, but an undelivered reply does not cut the client off.

// StreamEndSize is the number of bytes that may follow a close frame: an alert of TLS, and the FIN. A client that has read
// everything need not acknowledge them. Any Bayeux message with a close frame after it is longer.
const StreamEndSize = 32

// readingTime is how long a delivered message is assumed to wait in a proxy or in the client's kernel, where the reset
// that follows an early close could still discard it.
const readingTime = 10 * time.Second

// noteCometBytes is called before bytes of the comet are written to the client.
func (r *relay) noteCometBytes(hasMessageBytes bool) {
	if !hasMessageBytes {
		r.confirmDelivery()
		return
	}
	r.isDelivered = false
	r.lastMessage = r.age()
	r.isWritingLosable = !r.owner.SawOnlyReplies()
	if r.isWritingLosable && r.clientFrames.Closed() { // A browser discards the messages that arrive after its own close.
		r.reportCutOff()
	}
}

// noteWrite is called when n bytes were written or buffered.
func (r *relay) noteWrite(d *stream, n int) {
	switch {
	case d != &r.down:
	case r.isWritingLosable:
		r.isWritingLosable, r.hasSentOnlyReplies = false, false
		r.tail.Restart(0)
	default:
		r.tail.Add(n)
	}
}

// noteUnwritten is called when bytes for the client were refused or dropped. The kernel does not count those.
func (r *relay) noteUnwritten() {
	if r.isWritingLosable {
		r.isWritingLosable = false
		r.reportCutOff()
	}
}

// lacksOnlyReplies reports whether the client's side has acknowledged the last message other than a reply.
func (r *relay) lacksOnlyReplies() bool {
	return !r.hasUnwritten() && r.tail.Covers(r.driver.unacknowledged(clientSide))
}

// cannotLackMessages reports whether it is known without a system call that the client lacks at most replies.
func (r *relay) cannotLackMessages() bool {
	return r.isDelivered || (r.hasSentOnlyReplies && !r.hasUnwritten())
}

func (r *relay) age() time.Duration { return r.driver.now().Sub(r.opened) }

// isWithinCometMessage reports whether the comet's next bytes continue a message or a frame.
func (r *relay) isWithinCometMessage() bool {
	return !r.cometFrames.AtMessageBoundary() && !r.cometFrames.Closed()
}

// noteDroppedBytes is called with the bytes that the comet sends after the client's final frames.
func (r *relay) noteDroppedBytes(p []byte) {
	frames := r.cometFrames // The original has to describe what the client was sent.
	if r.isWithinCometMessage() || frames.Feed(slices.Concat([]byte(r.partialControl), p)) > 0 {
		r.reportCutOff()
	}
}

// confirmDelivery reports whether all messages so far are delivered, and remembers it if so. It is also called before
// control frames are written, because the kernel's count does not tell those from messages.
func (r *relay) confirmDelivery() bool {
	if r.isDelivered || r.hasUnwritten() {
		return r.isDelivered
	}
	dispensable := 0
	if r.finalSent && !r.detaching {
		dispensable = StreamEndSize
	}
	r.isDelivered = r.driver.unacknowledged(clientSide) <= dispensable
	return r.isDelivered
}

// hasUnwritten reports whether bytes for the client have yet to reach the kernel.
func (r *relay) hasUnwritten() bool {
	if r.down.backlog == nil {
		return false
	}
	// The answer to a close frame can arrive before a goroutine has reported that it has written that frame.
	isCloseAnswered := (r.finalSent || r.cometFrames.Closed()) && r.hasClientClosed()
	return r.down.backlog.off < len(r.down.backlog.buf) || !isCloseAnswered
}

// hasClientClosed reports whether the client has sent a close frame, or has ended its connection.
func (r *relay) hasClientClosed() bool {
	return r.isClientGone || r.clientFrames.Closed()
}

// waitsForDelivery reports whether the time limits of a close are suspended.
func (r *relay) waitsForDelivery() bool {
	return !r.hasClientClosed() && !r.hasNothingToRead && r.owner.AwaitsDelivery()
}

// reportCutOff tells the owner, at most once, that the client lacks messages.
func (r *relay) reportCutOff() {
	if !r.isCutOff {
		r.isCutOff = true
		r.owner.OnCutOff()
	}
}

// giveUpOnClient is called when the client takes no more messages, or is no longer waited for.
func (r *relay) giveUpOnClient() {
	if !r.isCutOff && !r.cannotLackMessages() && !r.confirmDelivery() && !r.lacksOnlyReplies() {
		r.reportCutOff()
	}
}
