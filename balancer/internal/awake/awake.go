// Package awake has timeouts that do not count the time in which this process stood still.
package awake

import (
	"context"
	"errors"
	"time"
)

// parts is the number of steps into which a timeout is divided.
const parts = 8

// WithTimeout is like context.WithTimeout, for waiting on a comet. Time during which this process was
// suspended (stopped, or on a paused or overloaded machine) is not the comet's fault, so the timeout runs
// in steps, and a step that overruns still counts as one. The timeout always expires eventually.
func WithTimeout(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	var wait func(steps int)
	wait = func(steps int) {
		switch {
		case steps == 0:
			cancel(context.DeadlineExceeded)
		case ctx.Err() == nil:
			time.AfterFunc(timeout/parts, func() { wait(steps - 1) })
		}
	}
	wait(parts)
	return timeoutContext{ctx, parent}, func() { cancel(nil) }
}

// timeoutContext ends with context.DeadlineExceeded, although it has no fixed deadline.
type timeoutContext struct {
	context.Context
	parent context.Context
}

func (c timeoutContext) Err() error {
	err := c.Context.Err()
	if err != nil && errors.Is(context.Cause(c.Context), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return err
}

// Value hides the embedded context, so that child contexts use our Err instead of its own.
func (c timeoutContext) Value(key any) any { return c.parent.Value(key) }

// AfterFunc spares each child a goroutine.
func (c timeoutContext) AfterFunc(f func()) (stop func() bool) {
	return context.AfterFunc(c.Context, f)
}
