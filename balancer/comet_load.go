package balancer

import (
	"sync/atomic"

	"github.com/halleycomet/halley/balancer/internal/fleet"
)

// loadCount names the counters of a server in which a request in progress counts. The zero value names none.
type loadCount struct {
	busy           *atomic.Int64
	awaitedByDrain *atomic.Int64 // nil if a drain does not wait for the request
}

func (rq *request) loadCountAt(c *fleet.Comet) loadCount {
	count := loadCount{busy: &c.Load.Busy}
	switch hasBody := rq.body != nil || len(rq.out.Body) > 0; {
	case rq.Kind == fleet.KindAppRequest && hasBody:
		count.awaitedByDrain = &c.Load.Uploads
	case rq.IsForApplication() && !rq.Upgrade:
		count.awaitedByDrain = &c.Load.Downloads
	}
	return count
}

func (l loadCount) add(n int64) {
	if l.busy != nil {
		l.busy.Add(n)
	}
	if l.awaitedByDrain != nil {
		l.awaitedByDrain.Add(n)
	}
}
