package fleet

import (
	"slices"
	"time"
)

// A server's recent handshakes are its last maxRecent within recentTime.
const (
	maxRecent  = 50
	recentTime = 10 * time.Minute
)

// HandshakeCounts are the results of a server's recent handshakes. Errors include timeouts.
type HandshakeCounts struct{ Accepted, Denied, Errors int }

// Total is the number of recent handshakes.
func (n HandshakeCounts) Total() int { return n.Accepted + n.Denied + n.Errors }

func (n HandshakeCounts) unsuccessfulPercent() int { return percent(n.Denied+n.Errors, n.Total()) }
func (n HandshakeCounts) errorPercent() int        { return percent(n.Errors, n.Total()) }

func percent(part, whole int) int { return 100 * part / max(1, whole) }

// handshakeHistory is what became of a server's recent handshakes. Fleet.mu guards it.
type handshakeHistory struct {
	recent []pastHandshake // in the order in which they ended
	counts HandshakeCounts // of recent
	// streak has the errors since a handshake was last accepted. Denials neither add to it nor end it, since a server may deny
	// a client without needing the part of it that is broken.
	streak     streak
	forgivenAt time.Time // a streak counts only if it has grown since

	lastAccepted time.Time // in time
	lastSession  time.Time // the same, or after a timeout
	lastError    time.Time
}

type pastHandshake struct {
	result        HandshakeResult
	client        Client
	session       SessionKey // if it was accepted
	failedConnect bool       // it was accepted, but has become an error by its session's first connect
	began         time.Time
	took          time.Duration
}

func (p *pastHandshake) ended() time.Time { return p.began.Add(p.took) }

func (p *pastHandshake) isError() bool {
	return p.result == HandshakeError || p.result == HandshakeTimeout
}

// showsSuccess reports whether the handshake was accepted and, if withConnect is set, its first connect has had time to fail.
func (p *pastHandshake) showsSuccess(withConnect bool) bool {
	return p.result == HandshakeAccepted && (!withConnect || time.Since(p.ended()) >= firstConnectTime)
}

func (h *handshakeHistory) add(past pastHandshake, maxStreak int) {
	if len(h.recent) == maxRecent {
		h.dropOldest()
	}
	h.recent = append(h.recent, past)
	h.count(past.result, 1)
	switch {
	case past.result == HandshakeAccepted:
		h.lastAccepted = past.ended()
		h.streak = streak{}
	case past.isError():
		h.lastError = past.ended()
		h.streak.add(past, maxStreak)
	}
}

// failFirstConnect turns the handshake of a session into an error, and returns it. It returns nil if the session is not new.
func (h *handshakeHistory) failFirstConnect(session SessionKey) *pastHandshake {
	i := slices.IndexFunc(h.recent, func(p pastHandshake) bool { return p.session == session && p.result == HandshakeAccepted })
	if i < 0 || h.recent[i].showsSuccess(true) {
		return nil
	}
	p := &h.recent[i]
	h.count(HandshakeAccepted, -1)
	h.count(HandshakeError, 1)
	p.result = HandshakeError
	p.failedConnect = true
	h.lastError = time.Now()
	return p
}

func (h *handshakeHistory) count(result HandshakeResult, by int) {
	switch result {
	case HandshakeAccepted:
		h.counts.Accepted += by
	case HandshakeDenied:
		h.counts.Denied += by
	default:
		h.counts.Errors += by
	}
}

func (h *handshakeHistory) dropOldest() {
	h.count(h.recent[0].result, -1)
	h.recent = h.recent[1:]
}

func (h *handshakeHistory) expire() {
	isOld := func(p pastHandshake) bool { return time.Since(p.began) > recentTime }
	for len(h.recent) > 0 && isOld(h.recent[0]) {
		h.dropOldest()
	}
	h.streak.failures = slices.DeleteFunc(h.streak.failures, isOld)
}

// hasSucceededSince reports whether a handshake that began at or after a time shows success.
func (h *handshakeHistory) hasSucceededSince(t time.Time, withConnect bool) bool {
	return slices.ContainsFunc(h.recent, func(p pastHandshake) bool { return !p.began.Before(t) && p.showsSuccess(withConnect) })
}

// hasAccepted is hasSucceededSince for the clients at one address.
func (h *handshakeHistory) hasAccepted(address uint64, since time.Time, withConnect bool) bool {
	return slices.ContainsFunc(h.recent, func(p pastHandshake) bool {
		return p.client.Address == address && !p.began.Before(since) && p.showsSuccess(withConnect)
	})
}

// hasJustFailed reports whether the latest handshake from an address was an error.
func (h *handshakeHistory) hasJustFailed(address uint64) bool {
	for _, p := range slices.Backward(h.recent) {
		if p.client.Address == address {
			return p.isError()
		}
	}
	return false
}

// medianLatency counts a timeout as handshakeTimeout. It is 0 without recent handshakes.
func (h *handshakeHistory) medianLatency() time.Duration {
	if len(h.recent) == 0 {
		return 0
	}
	times := make([]time.Duration, len(h.recent))
	for i, p := range h.recent {
		times[i] = p.took
	}
	slices.Sort(times)
	return times[len(times)/2]
}
