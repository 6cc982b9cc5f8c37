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
	// streak has the latest errors since a handshake was last accepted, one for each client. Denials neither add to it nor
	// end it, since a server may deny a client without needing the part of it that is broken.
	streak      []pastHandshake
	streakSince time.Time // of its first error, which may have left it since

	lastAccepted time.Time // in time
	lastSession  time.Time // the same, or after a timeout
	lastError    time.Time
}

type pastHandshake struct {
	result HandshakeResult
	client uint64
	began  time.Time
	took   time.Duration
}

func (h *handshakeHistory) add(ended *Handshake, result HandshakeResult, maxStreak int) {
	now := time.Now()
	past := pastHandshake{result, ended.client, ended.began, now.Sub(ended.began)}
	if len(h.recent) == maxRecent {
		h.dropOldest()
	}
	h.recent = append(h.recent, past)
	h.count(result, 1)
	switch result {
	case HandshakeAccepted:
		h.lastAccepted, h.streak = now, nil
	case HandshakeError, HandshakeTimeout:
		h.lastError = now
		if len(h.streak) == 0 {
			h.streakSince = now
		}
		h.streak = append(slices.DeleteFunc(h.streak, func(p pastHandshake) bool { return p.client == past.client }), past)
		h.streak = h.streak[max(0, len(h.streak)-maxStreak):]
	}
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
	h.streak = slices.DeleteFunc(h.streak, isOld)
}

func (h *handshakeHistory) forgiveOneError() { h.streak = h.streak[min(1, len(h.streak)):] }

// keepsFailing reports whether this many clients in a row have met an error. It is never so for 0.
func (h *handshakeHistory) keepsFailing(clients int) bool {
	return clients > 0 && len(h.streak) >= clients
}

// doesBetterThan reports whether this server has worked throughout the streak of errors of another. It must also have at
// most half of the other's error rate, because servers that all fail often have streaks by chance.
func (h *handshakeHistory) doesBetterThan(failing *handshakeHistory) bool {
	if len(failing.streak) == 0 {
		return false
	}
	first, last := failing.streak[0], failing.streak[len(failing.streak)-1]
	workedMeanwhile := h.lastError.Before(first.began) && h.lastAccepted.After(last.began)
	return workedMeanwhile && 2*h.counts.errorPercent() <= failing.counts.errorPercent()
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
