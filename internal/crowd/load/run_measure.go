package load

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
)

// publishToAllRooms publishes one message to each room and waits until each client has it and
// waits again, then reads the memory.
func (r *run) publishToAllRooms(ctx context.Context, n int, report *Report) error {
	r.logf("wave %d", n)
	begun := r.now()
	for _, p := range r.publishers {
		for _, to := range p.rooms {
			if err := p.publish(to); err != nil {
				return fmt.Errorf("wave %d: %w: %w", n, errPublisher, err)
			}
		}
	}
	w := Wave{}
	for w.Answered = false; !w.Answered && r.now()-begun < r.cfg.Timeout; w.Answered = r.allWaiting() {
		if err := crowd.Sleep(ctx, 5*time.Millisecond); err != nil {
			return err
		}
	}
	w.Seconds = (r.now() - begun).Seconds()
	if r.server != nil {
		if err := r.waitToSettle(ctx); err != nil {
			return err
		}
		if err := r.readMemory(&w.Bytes); err != nil {
			return err
		}
	}
	report.Memory.Waves = append(report.Memory.Waves, w)
	return nil
}

// allWaiting says whether all clients have all messages, and all sessions wait.
func (r *run) allWaiting() bool {
	busy := len(r.publishers) // sessions that do not wait
	for _, to := range r.rooms {
		if all, _ := to.isDelivered(to.Published.Load() - 1); !all {
			return false
		}
		busy += int(to.members.Load())
	}
	for _, c := range r.allClients() {
		if c.Held() {
			busy--
		}
	}
	return busy <= 0
}

// allClients returns the subscribers and the publishers' clients.
func (r *run) allClients() []*client {
	all := slices.Clone(r.clients)
	for _, p := range r.publishers {
		all = append(all, p.client)
	}
	return all
}

// snapshot is a snapshot of the counters.
type snapshot struct {
	at                 time.Duration
	deliveries         int64
	published          int64
	serverCPU, toolCPU time.Duration
	proxyCPU           time.Duration
}

func (r *run) takeSnapshot() (m snapshot, err error) {
	c := r.meter.totalCounts()
	m = snapshot{at: r.now(), deliveries: c.first + c.doubled}
	for _, to := range r.rooms {
		m.published += to.Published.Load()
	}
	if r.self != nil {
		m.toolCPU, err = r.self.CPU()
		if err != nil {
			return m, fmt.Errorf("this process: %w", err)
		}
	}
	if r.server != nil {
		m.serverCPU, err = r.server.CPU()
		if err != nil {
			return m, fmt.Errorf("the server's CPU time: %w", err)
		}
	}
	if r.proxy != nil {
		m.proxyCPU, err = r.proxy.CPU()
		if err != nil {
			return m, fmt.Errorf("the proxy's CPU time: %w", err)
		}
	}
	return m, nil
}

// publishAndMeasure publishes, first to warm up, then measured, and waits for what is on its way.
func (r *run) publishAndMeasure(ctx context.Context, end context.CancelCauseFunc, report *Report) error {
	publishing, stop := context.WithCancel(ctx)
	var loops sync.WaitGroup
	defer loops.Wait()
	defer stop()
	r.startPublishers(publishing, &loops, end)
	if r.cfg.WarmUp > 0 {
		r.logf("warm-up for %v", r.cfg.WarmUp)
	}
	if err := crowd.Sleep(ctx, r.cfg.WarmUp); err != nil {
		return err
	}
	r.logf("measuring for %v", r.cfg.Duration)
	r.worstLag.Store(0)
	before, err := r.takeSnapshot()
	if err != nil {
		return err
	}
	r.meter.setPeriod(before.at, before.at+r.cfg.Duration)
	if err := crowd.Sleep(ctx, r.cfg.Duration); err != nil {
		return err
	}
	after, err := r.takeSnapshot()
	if err != nil {
		return err
	}
	if err := r.readMemory(&report.Memory.BusyBytes); err != nil {
		return err
	}
	lag := time.Duration(r.worstLag.Load())
	stop()
	loops.Wait()
	if err := r.awaitInTransit(ctx); err != nil {
		return err
	}
	report.Measured = r.measuredBetween(before, after, lag)
	return nil
}

// startPublishers starts the loops of the publishers. A failed one ends the run.
func (r *run) startPublishers(ctx context.Context, loops *sync.WaitGroup, end context.CancelCauseFunc) {
	loop := func(f func() error) {
		loops.Go(func() {
			if err := f(); err != nil && ctx.Err() == nil {
				end(fmt.Errorf("%w: %w", errPublisher, err))
			}
		})
	}
	interval := time.Duration(float64(len(r.publishers)) * float64(time.Second) / r.cfg.Rate)
	begin := r.now()
	for i, p := range r.publishers {
		if r.cfg.Window == 0 {
			first := begin + interval*time.Duration(i)/time.Duration(len(r.publishers))
			loop(func() error { return p.publishAtRate(ctx, first, interval) })
			continue
		}
		for _, to := range p.rooms {
			loop(func() error { return p.publishInWindow(ctx, to, r.cfg.Window) })
		}
	}
}

// awaitInTransit waits until everything has come, or nothing more comes for a fifth of the
// timeout.
func (r *run) awaitInTransit(ctx context.Context) error {
	r.logf("waiting for messages in transit")
	last, since := int64(-1), r.now()
	for {
		n := r.meter.totalCounts().first
		if n != last {
			last, since = n, r.now()
		}
		if n >= r.expectedDeliveries() || r.now()-since > r.cfg.Timeout/5 {
			return nil
		}
		if err := crowd.Sleep(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}
}

// expectedDeliveries is how many deliveries there will be if no client is gone.
func (r *run) expectedDeliveries() (n int64) {
	for i, to := range r.rooms {
		to.mu.Lock()
		taken := to.Published.Load() - int64(len(to.refused))
		to.mu.Unlock()
		members := (len(r.clients) + len(r.rooms) - 1 - i) / len(r.rooms)
		n += taken * int64(members)
	}
	return n
}
