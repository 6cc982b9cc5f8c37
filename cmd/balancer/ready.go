package main

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/balancer"
)

// firstServerWait is a little longer than a cluster's DNS commonly caches a response. A balancer that starts together with
// its comets may be told that the name in --join does not exist, and finds them only when that response has expired.
const firstServerWait = 35 * time.Second

// firstServer keeps a new balancer from being ready until it has a server. That holds only once, and not for long: if all
// servers fail later, balancers that became unready together would add an outage of their own.
type firstServer struct {
	deadline time.Time // zero for a balancer that does not wait
	log      *zap.Logger
	isOver   atomic.Bool
}

// check returns an error while the balancer should wait.
func (f *firstServer) check(servers func() []balancer.CometStatus) error {
	if f.deadline.IsZero() || f.isOver.Load() {
		return nil
	}
	hasServer := slices.ContainsFunc(servers(), func(c balancer.CometStatus) bool { return c.LetsUsersIn })
	if !hasServer && time.Now().Before(f.deadline) {
		return errors.New("no server lets users in yet")
	}
	if wasOver := f.isOver.Swap(true); !wasOver && !hasServer {
		f.log.Warn("reporting ready although no server lets users in", zap.Duration("waited", firstServerWait))
	}
	return nil
}

// checkStarted returns an error until the balancer has looked for its servers, and again when it leaves.
func (p *process) checkStarted() error {
	if p.stopping.Load() {
		return errors.New("leaving")
	}
	if !p.balancer.Ready() {
		return errors.New("the comets are not known yet")
	}
	return nil
}

// checkReady is for /readyz. systemd is told earlier, because it may start the comets only after the balancer.
func (p *process) checkReady() error {
	if err := p.checkStarted(); err != nil {
		return err
	}
	return p.firstServer.check(p.balancer.Comets)
}
