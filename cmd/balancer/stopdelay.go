package main

import (
	"context"
	"time"
)

// delayStop makes the balancer not ready, and waits for --stop-delay or until ctx ends. An orchestrator sends SIGTERM
// while it is still taking the balancer out of its routes, so clients go on arriving for some seconds.
func (p *process) delayStop(ctx context.Context) {
	p.stopping.Store(true)
	select {
	case <-time.After(p.set.stopDelay):
	case <-ctx.Done():
	}
}
