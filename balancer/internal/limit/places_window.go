package limit

import (
	"math"
	"time"
)

const (
	// basePlaces is the size of the window without any credit.
	basePlaces = 16
	// queueTime is how much work the credit lets a server have beyond the logins that it is working on.
	queueTime = 2 * time.Second
	// maxCredit is the most that one reply adds, so the window about doubles in a round trip.
	maxCredit = 2
	// headroom limits the credit to this multiple of the requests in progress. A quick server has no use for seconds of work.
	headroom = 4
	// jitter is the latency beyond the login time that earns no credit. Busy processors cause it, and more places would add to it.
	jitter = 100 * time.Millisecond

	// A server is silent if it has accepted nobody for silenceTime. Its window then opens at a rate, up to a limit.
	silenceTime      = 700 * time.Millisecond
	openingPerSecond = 100
	maxOpening       = 128

	// The login time follows slower replies only gradually, because a queue makes replies slower too. In a second of work, it
	// grows by its own length or by maxDrift, whichever is less, up to maxDriftedLogin.
	maxDrift        = 200 * time.Millisecond
	maxDriftedLogin = 3 * time.Second

	// A reply is late if it takes minLateReply, and a second more than the login time. After backlogStreak of those in a row,
	// a silence is put down to a backlog, and backlogPlaces replaces basePlaces. That ends after maxBacklog, because the logins
	// themselves may have become so slow.
	minLateReply  = 2500 * time.Millisecond
	backlogStreak = 4
	maxBacklog    = time.Minute
	backlogPlaces = 4
)

// window is the number of places. Its zero value is ready.
type window struct {
	now       time.Time
	credit    float64       // the places beyond the base; it decays exponentially
	loginTime time.Duration // the estimate of a login without any queue

	// These describe the latest accepted requests.
	acceptedAt time.Time
	lateStreak int
	lateSince  time.Time // when the streak began
}

// advance sets the time for the other methods.
func (w *window) advance(now time.Time) {
	w.credit *= math.Exp(-now.Sub(w.now).Seconds() / w.creditSeconds())
	w.now = now
}

// creditSeconds is the mean lifetime of credit.
func (w *window) creditSeconds() float64 { return (w.loginTime + queueTime).Seconds() / maxCredit }

func (w *window) places() int {
	if w.isInBacklog() {
		return backlogPlaces + int(w.credit)
	}
	return basePlaces + int(w.credit)
}

// isInBacklog reports whether the server is silent, and probably works for clients that have given up.
func (w *window) isInBacklog() bool {
	hasBecomeLate := w.lateStreak >= backlogStreak && w.now.Sub(w.lateSince) < maxBacklog
	return hasBecomeLate && w.now.Sub(w.acceptedAt) > silenceTime
}

// silence returns how long the server has accepted nobody although it had requests, unless a backlog explains that. oldest is
// when the oldest request that holds a place was sent.
func (w *window) silence(oldest time.Time) time.Duration {
	if w.isInBacklog() {
		return 0
	}
	return min(w.now.Sub(oldest), w.now.Sub(w.acceptedAt))
}

// openIfSilent is called when somebody has to wait.
func (w *window) openIfSilent(oldest time.Time) {
	opening := (w.silence(oldest) - silenceTime).Seconds() * openingPerSecond
	w.credit = max(w.credit, min(opening, maxOpening))
}

// addCredit is called for each request that the server has answered or overtaken.
func (w *window) addCredit(sent time.Time) {
	latency := w.now.Sub(sent)
	needed := max(min(latency, w.loginTime), latency-jitter)
	w.credit += min(headroom*needed.Seconds()/w.creditSeconds(), maxCredit)
}

// noteAccepted learns from an accepted request that no other has overtaken.
func (w *window) noteAccepted(sent, oldest time.Time) {
	latency := w.now.Sub(sent)
	w.loginTime = min(latency, w.longestLoginTime(oldest))

	isLate := latency > max(minLateReply, w.loginTime+time.Second)
	isInOrder := sent.Sub(oldest) <= time.Second
	if w.lateStreak == 0 {
		w.lateSince = w.now
	}
	if isLate && isInOrder {
		w.lateStreak++
	} else {
		w.lateStreak = 0
	}
	w.acceptedAt = w.now
}

// longestLoginTime returns how far the estimate may have risen since the last accepted request. A silence is no sign of a
// queue, from which replies would keep coming, so the estimate follows it at once.
func (w *window) longestLoginTime(oldest time.Time) time.Duration {
	silence := w.silence(oldest)
	if silence > silenceTime || w.acceptedAt.IsZero() {
		return max(w.loginTime, silence)
	}
	drift := float64(min(w.loginTime+time.Millisecond, maxDrift)) * silence.Seconds()
	return max(w.loginTime, min(w.loginTime+time.Duration(drift), maxDriftedLogin))
}
