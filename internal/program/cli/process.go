package cli

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/net/hostaddr"
	"github.com/halleycomet/halley/internal/net/testhook"
)

// signalDebounce is the time in which several signals count as one. Some tools (timeout, many supervisors)
// signal the process and then its whole group. Tests change it.
var signalDebounce = 500 * time.Millisecond

// SignalContext returns a context that ends with the first SIGINT or SIGTERM. After a second one,
// more than signalDebounce later, the process logs a line and exits at once with status ExitFailed. stop
// restores the default handling of signals.
func SignalContext(parent context.Context) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	quit, gone := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(gone)
		select {
		case <-quit:
			return
		case s := <-signals:
			cancel(fmt.Errorf("signal: %s", s))
		}
		for first := time.Now(); ; {
			select {
			case <-quit:
				return
			case s := <-signals:
				if time.Since(first) <= signalDebounce {
					continue
				}
				stderr := &logQueue{w: os.Stderr}
				NewLogger(stderr, LogWarn).Warn("second signal received; stopping immediately", zap.Stringer("signal", s))
				stderr.flush()
				os.Exit(ExitFailed)
			}
		}
	}()
	return ctx, func() {
		signal.Stop(signals)
		close(quit)
		<-gone
		cancel(nil)
	}
}

// Actor turns a blocking Run(ctx) into the pair of functions that oklog/run needs. Its context has the
// values of parent, but does not end with it: the group decides who stops when.
func Actor(parent context.Context, run func(context.Context) error) (execute func() error, interrupt func(error)) {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(parent))
	return func() error { return run(ctx) }, func(err error) { cancel(err) }
}

// containerMemory returns the memory limit of this process's cgroup. Tests replace it.
var containerMemory memlimit.Provider = memlimit.FromCgroup

// limitMemory makes the garbage collector aim at 90 % of a container's memory, unless GOMEMLIMIT is set. Otherwise it
// lets the heap grow to twice what is in use, and the kernel kills a process that would have fitted.
func limitMemory() {
	memlimit.Set(memlimit.WithProvider(containerMemory)) //nolint:errcheck // without cgroups there is no limit to respect
}

// MemoryLimit returns how many bytes this process may use: the limit of its container or GOMEMLIMIT, whichever is lower.
// Without either, it returns math.MaxInt64.
func MemoryLimit() int64 {
	limit := int64(math.MaxInt64)
	if os.Getenv("GOMEMLIMIT") != "" {
		limit = debug.SetMemoryLimit(-1)
	}
	if container, err := containerMemory(); err == nil && container > 0 && container < uint64(limit) { //nolint:gosec // it is not negative
		limit = int64(container) //nolint:gosec // it is below limit
	}
	return limit
}

// Listen listens on the address of a setting.
func Listen(ctx context.Context, setting, addr string) (net.Listener, error) {
	addr, err := hostaddr.Resolve(addr)
	if err != nil {
		return nil, fmt.Errorf("--%s: %w; use 0.0.0.0:PORT to listen on all of them", setting, err)
	}
	ln, err := testhook.Listen(ctx, addr)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("--%s: %w: another program uses this port; choose another, or 0 for a free one", setting, err)
	case err != nil:
		return nil, fmt.Errorf("--%s: %w", setting, err)
	}
	return ln, nil
}
