package concurrency

import (
	"slices"
	"time"
)

const (
	// initialLimit is the limit for a server of which nothing is known.
	initialLimit = 8
	// minLimit is the lowest limit. Up to this many requests in progress measure the baseline.
	minLimit = 2
	// A reply is slow if it takes twice the baseline and jitter, or if it exceeds the baseline by maxQueueing.
	jitter      = 5 * time.Millisecond
	maxQueueing = time.Second
	// errorLatency stands for an error among the latencies.
	errorLatency = time.Hour
	// voters is how many addresses a percentile is taken from.
	voters = 9
)

// Step is a kind of request that holds a place. Each has its own latencies.
type Step uint8

// The steps.
const (
	Handshake Step = iota
	Upgrade
	Subscribe
	Move // a session arrives from another comet
	// denial is a step that has ended in a refusal, which may take much more or less time than a success.
	denial

	numSteps = int(denial) + 1
)

// sample is what one request has shown of the server.
type sample struct {
	step    Step
	address uint64
	latency time.Duration
	isReply bool // otherwise it is an error, or the reply is still to come
	isCalm  bool // almost nothing else was in progress, so a lower limit would not have made it faster
}

func (s sample) hasAddressOf(other sample) bool { return s.address == other.address }

// limit is the number of places. Its zero value is ready.
type limit struct {
	change       float64 // relative to initialLimit
	calm, recent [numSteps]votes
	lastStep     Step // that has begun a session
}

func (l *limit) places() int { return int(initialLimit + l.change) }

// tolerated is the longest latency that is not slow.
func (l *limit) tolerated(step Step) time.Duration {
	baseline := l.calm[step].upperThird()
	return baseline + min(baseline+jitter, maxQueueing)
}

// adapt changes the limit by a sample. mayGrow reports whether more places would be used, and for this step.
func (l *limit) adapt(s sample, mayGrow bool) {
	calm, recent := &l.calm[s.step], &l.recent[s.step]
	isAmongFirst := len(*calm) < minLimit && !slices.ContainsFunc(*calm, s.hasAddressOf)
	isBaseline := (s.isCalm || isAmongFirst) && s.isReply
	if isBaseline {
		calm.add(s)
	}
	isNewVoter := recent.add(s)
	if s.step != Subscribe && s.step != denial {
		l.lastStep = s.step
	}
	tolerated := l.tolerated(s.step)
	switch areMostSlow := recent.median() > tolerated; {
	case s.latency <= tolerated:
		if mayGrow && !areMostSlow {
			l.change++
		}
	case areMostSlow && isNewVoter && len(*recent) > 1 && !isBaseline:
		l.change = max(l.change-0.5, minLimit-initialLimit)
	}
}

// perSecond estimates how many sessions a second the server can begin. Without a sample, that takes a second.
func (l *limit) perSecond() float64 {
	latency := time.Second
	if recent := l.recent[l.lastStep]; len(recent) > 0 {
		latency = min(max(recent.median(), time.Millisecond), Deadline)
	}
	return float64(l.places()) / latency.Seconds()
}

// votes has the latest sample of each of the last few addresses, oldest first.
type votes []sample

// add records a sample, and reports whether its address had no vote yet.
func (v *votes) add(s sample) (isNewVoter bool) {
	others := slices.DeleteFunc(*v, s.hasAddressOf)
	isNewVoter = len(others) == len(*v)
	if len(others) == voters {
		others = slices.Delete(others, 0, 1)
	}
	*v = append(others, s)
	return isNewVoter
}

// median rounds down and upperThird rounds up, so that of two votes, neither alone makes the server look slow.
func (v votes) median() time.Duration     { return v.nth((len(v) - 1) / 2) }
func (v votes) upperThird() time.Duration { return v.nth(len(v) * 2 / 3) }

// nth returns the latency that n others are below, or 0 without votes.
func (v votes) nth(n int) time.Duration {
	var sorted [voters]time.Duration
	for i, s := range v {
		sorted[i] = s.latency
	}
	slices.Sort(sorted[:len(v)])
	return sorted[n]
}
