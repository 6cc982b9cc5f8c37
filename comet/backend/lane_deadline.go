package backend

import (
	"context"
	"fmt"
	"time"
)

// A backend with few workers queues most of the requests that a lane keeps open. That wait is the comet's doing, and must not
// make the backend seem down. So a request's timeout begins again with each answer to an earlier one, up to lane.longest.

// openRequest is a request that awaits its response.
type openRequest struct {
	sent  time.Time
	timer *time.Timer
}

// beginRequest returns a context that ends when a request's time is up. end must be called when the request is over.
func (l *lane) beginRequest(parent context.Context) (ctx context.Context, end func(wasAnswered bool)) {
	ctx, cancel := context.WithCancelCause(parent)
	timer := time.AfterFunc(l.timeout, func() { cancel(fmt.Errorf("no response within %v", l.timeout)) })
	l.mu.Lock()
	defer l.mu.Unlock()
	at := l.open.PushBack(openRequest{sent: time.Now(), timer: timer})
	return ctx, func(wasAnswered bool) {
		cancel(nil)
		l.mu.Lock()
		defer l.mu.Unlock()
		timer.Stop()
		for next := at.Next(); wasAnswered && next != nil; next = next.Next() {
			later := next.Value.(openRequest)
			later.timer.Reset(min(l.timeout, l.longest-time.Since(later.sent)))
		}
		l.open.Remove(at)
	}
}
