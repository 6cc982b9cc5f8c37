package concurrency

import (
	"cmp"
	"time"
)

// assumedWorkers is how many requests a server is taken to work on at once, if it has been sent fewer.
const assumedWorkers = 8

// pace estimates how fast a server accepts requests. Drains go by it, and the window does not. Its zero value is ready.
type pace struct {
	secondsEach float64 // a moving average
}

// add records the latency of an accepted request, which was one of so many in progress.
func (p *pace) add(latency time.Duration, inProgress int) {
	sample := max(latency, time.Millisecond).Seconds() / float64(max(inProgress, assumedWorkers))
	p.secondsEach = (3*cmp.Or(p.secondsEach, sample) + sample) / 4
}

// perSecond returns the estimate. Without a sample, a request is taken to need a second.
func (p *pace) perSecond() float64 { return 1 / cmp.Or(p.secondsEach, 1.0/assumedWorkers) }

// SlowerPace estimates how many requests a second the slower of two limiters can have accepted.
// One that has accepted nothing yet does not count.
func SlowerPace(a, b *Limiter) float64 {
	slower := pace{secondsEach: max(a.secondsEach(), b.secondsEach())}
	return slower.perSecond()
}

func (l *Limiter) secondsEach() float64 {
	now := l.lock()
	defer l.unlock(now)
	return l.pace.secondsEach
}
