package healthcheck

import (
	"errors"
	"net/url"
	"strings"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
)

// Record is what is remembered of a comet's checks and of what the gossip says.
type Record struct {
	fails, oks int     // checks in a row
	Failure    string  // the error of the last check; empty if it succeeded
	Symptom    Symptom // of the last check that was not skipped
	Endpoint   Symptom // of the Bayeux endpoint in that check; it differs from Symptom only after a [PageError]
	GivenUp    bool    // gossip considers the comet dead

	// Flap damping. relapses counts consecutive failures soon after a recovery, healthySince is when the comet
	// last became healthy, and probationEnd is the earliest time it may do so again.
	relapses                   int
	healthySince, probationEnd time.Time
}

const (
	// relapseWindow is how long a comet must stay healthy for its next failure not to count as a relapse.
	relapseWindow = time.Minute
	// maxWait limits the probation of a comet that keeps failing.
	maxWait = time.Minute
)

// fallGivenUp caps Config.Fall for a comet that gossip has given up. One failed check is not enough:
// gossip gives up within a second or two, about the timeout of a check, so a check already running adds
// no evidence. A comet that paused briefly (stopped, or in a long garbage collection) would lose its
// sessions.
const fallGivenUp = 2

// probationAfter returns how long after a failure a comet may be healthy again at the earliest: 0 at first, then 2 s, 4 s,
// 8 s and so on.
func probationAfter(relapses int) time.Duration {
	if relapses < 2 {
		return 0
	}
	return min(maxWait, time.Second<<min(relapses-1, 10))
}

// NoteTransition records a change of the comet's base state and resets the check counts. Failures carry over
// into Suspect: the check that made a comet suspect also counts towards bringing it down.
func (rec *Record) NoteTransition(from, to lifecycle.State, now time.Time) {
	if from == to {
		return
	}
	switch {
	case to == lifecycle.Healthy:
		rec.healthySince = now
	case from == lifecycle.Healthy && now.Sub(rec.healthySince) < relapseWindow:
		rec.relapses++
		rec.probationEnd = now.Add(probationAfter(rec.relapses))
	case from == lifecycle.Healthy:
		rec.relapses = 0
	}
	rec.oks = 0
	if to != lifecycle.Suspect {
		rec.fails = 0
	}
}

// Judge records the result of a check of a comet in base state s. If happens is true, e is the event
// that these checks alone call for.
func (rec *Record) Judge(s lifecycle.State, r Result, fall, rise int, now time.Time) (e lifecycle.Event, why lifecycle.Cause, happens bool) {
	if r == Skipped {
		return 0, "", false
	}
	if r == OK {
		rec.fails = 0
		rec.oks++
		if (s == lifecycle.Down || s == lifecycle.Suspect) && rec.oks < rise {
			return 0, "", false
		}
		if (s == lifecycle.Down || s == lifecycle.Suspect) && now.Before(rec.probationEnd) {
			return lifecycle.EventProbation, lifecycle.CauseProbation, true
		}
		return lifecycle.EventAnswers, lifecycle.CauseAnswers, true
	}
	rec.oks = 0
	rec.fails++
	switch {
	case r == Refused:
		return lifecycle.EventFails, lifecycle.CauseRefused, true
	case rec.GivenUp && rec.fails >= rec.Fall(fall):
		return lifecycle.EventFails, lifecycle.CauseGivenUp, true
	case s == lifecycle.Unknown && !rec.Symptom.LacksResponse(), rec.fails >= fall:
		return lifecycle.EventFails, lifecycle.CauseChecksFailed, true
	}
	return lifecycle.EventDoubt, lifecycle.CauseCheck, true
}

// Fall returns how many checks in a row must fail, given the setting.
func (rec *Record) Fall(setting int) int {
	if rec.GivenUp {
		return min(setting, fallGivenUp)
	}
	return setting
}

// SetFailure stores a short form of the last check's error in Failure, or clears it.
func (rec *Record) SetFailure(r Result, err error) {
	if r != Skipped {
		rec.Symptom = symptomOf(r, err)
		rec.Endpoint = rec.Symptom
	}
	if page, ok := errors.AsType[*PageError](err); ok {
		rec.Endpoint = page.Endpoint
	}
	if r == OK || err == nil {
		rec.Failure = ""
		return
	}
	if at := (*url.Error)(nil); errors.As(err, &at) {
		err = at.Err // the address is known
	}
	rec.Failure = strings.TrimPrefix(err.Error(), "check: ")
}
