//go:build e2e

package audit

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cut"
)

const (
	// troubleTime is the length of a round's faults. It outlasts the session of a link, but not the 10 s after which a comet
	// that is cut off takes itself out of service and ends all of its sessions.
	troubleTime = maxInterval + 2*time.Second
	// longestPause is well below the time after which a client gives up its own connection.
	longestPause   = 3 * time.Second
	resetsPerRound = 2
)

// drawTrouble returns the faults of one round in their order. One comet is parted from the others. Meanwhile any comet is
// paused, and any comet's links are reset.
func drawTrouble(random *rand.Rand, cluster *plainCluster, round int) (steps []step) {
	drawBetween := func(least, most time.Duration) time.Duration {
		return least + time.Duration(random.Int64N(int64(most-least)))
	}
	add := func(f fault, length time.Duration) {
		at := drawBetween(0, troubleTime-length+time.Millisecond)
		steps = append(steps, step{at, f.name, f.begin}, step{at + length, "over: " + f.name, f.end})
	}

	// In every second round, the links lose their sessions. In the others, they can resume, and only new subscriptions are late.
	parted, outage, length := pick(random, cluster.comets), cut.Down, troubleTime
	if round%2 == 0 {
		outage, length = pick(random, outages), drawBetween(2*time.Second, maxInterval)
	}
	add(linkFault("the front of "+parted.name, outage, parted.front), length)

	paused := pick(random, cluster.comets)
	thaw := func() { paused.process.Signal(syscall.SIGCONT) }
	add(fault{paused.name + " is paused", func() { paused.process.Signal(syscall.SIGSTOP) }, thaw},
		drawBetween(200*time.Millisecond, longestPause))

	for range resetsPerRound {
		reset := pick(random, cluster.comets)
		steps = append(steps, step{drawBetween(0, troubleTime), "the links to " + reset.name + " are reset", reset.front.Cut})
	}
	slices.SortStableFunc(steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	return steps
}

// playTrouble returns when all faults are over.
func playTrouble(t *testing.T, steps []step) {
	began := time.Now()
	for _, s := range steps {
		time.Sleep(time.Until(began.Add(s.at))) // the faults' own time
		t.Log(time.Now().Format(clockFormat), s.name)
		s.do()
	}
}
