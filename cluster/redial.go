package cluster

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/halleycomet/halley/internal/sleep"
)

const (
	// redialTime is a little longer than a comet waits for a lost one before it ends the sessions that it is to pass on.
	redialTime = 4 * time.Second
	// redialPause is the mean pause before each dial.
	redialPause = 200 * time.Millisecond
)

// redialler dials a member often just after it has failed, because most failures are short pauses. It is independent of the rejoiner,
// whose rounds wait for name lookups and for machines that are long gone.
type redialler struct {
	view     func() *View
	dial     func(addr string) error
	counters *counters
}

// run redials up to maxTargets members at a time, until ctx has ended and views is closed. The rejoiner finds any others.
func (r *redialler) run(ctx context.Context, views <-chan *View) {
	var redials errgroup.Group
	redials.SetLimit(maxTargets)
	var wasLive map[string]bool
	for view := range views {
		for _, addr := range view.failedNodeAddrs() {
			if wasLive[addr] && isLost(view, addr) {
				redials.TryGo(func() error {
					r.redial(ctx, addr)
					return nil
				})
			}
		}
		wasLive = view.liveAddrs()
	}
	_ = redials.Wait() // None returns an error.
}

func (r *redialler) redial(ctx context.Context, addr string) {
	period, cancel := context.WithTimeout(ctx, redialTime)
	defer cancel()
	for sleep.For(period, redialPause/2+rand.N(redialPause)) && isLost(r.view(), addr) {
		if r.dial(addr) != nil && ctx.Err() == nil {
			r.counters.joinFailures.Add(1)
		}
	}
}

// isLost reports whether a member has failed at this address, and no other has taken its place there.
func isLost(view *View, addr string) bool {
	return slices.Contains(view.failedNodeAddrs(), addr) && !view.liveAddrs()[addr]
}
