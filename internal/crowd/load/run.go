package load

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
)

// run is one run. Its methods are spread over the files by phase.
type run struct {
	// fixed
	cfg    Config
	dialer *crowd.Dialer
	marks  *crowd.Marks
	begin  time.Time // zero of the run's clock
	rooms  []*room
	// frozenChannel is the channel that only frozen clients are subscribed to.
	frozenChannel string
	meter         *meter
	server        *crowd.Process // nil when no process was named
	proxy         *crowd.Process // likewise
	self          *crowd.Process // nil where there is no /proc

	// owned by Run
	publishers []*publisher
	clients    []*client // those that came in

	// updated by all goroutines
	replies       atomic.Int64 // to publishes
	worstLag      atomic.Int64 // nanoseconds
	disconnecting atomic.Bool  // clients are leaving, so sessions are expected to end
	readers       sync.WaitGroup

	mu      sync.Mutex
	gone    map[string]int // clients that did not come in or did not stay, by reason; guarded by mu
	refused map[string]int // publishes, by error; guarded by mu
}

// errPublisher is wrapped by the error of a failed publisher, which ends the run: nothing can be measured
// without publishers.
var errPublisher = errors.New("a publisher failed")

// Run performs a run and returns its report. Lost clients and messages appear in the report and are not
// errors. Run fails if a publisher is lost or ctx ends.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	r, err := newRun(ctx, cfg)
	if err != nil {
		return nil, err
	}
	report := r.newReport()
	if err := r.readMemory(&report.Memory.BeforeBytes); err != nil {
		return nil, err
	}
	living, end := context.WithCancelCause(ctx)
	defer r.readers.Wait()
	defer end(nil)
	if err := r.runPhases(living, end, report); err != nil {
		if cause := context.Cause(living); cause != nil {
			err = cause
		}
		return nil, err
	}
	r.logf("disconnecting the clients")
	r.disconnectClients(ctx, end)
	r.readers.Wait()
	r.finishReport(report)
	return report, nil
}

// newRun makes everything that needs no server.
func newRun(ctx context.Context, cfg Config) (*run, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	dialer, err := crowd.NewDialer(ctx, cfg.URL, cfg.TLS, cfg.Token, cfg.Timeout, cfg.Header)
	if err != nil {
		return nil, err
	}
	fellBack := cfg.Fallback && dialer.OffersOnlyLongPolling(ctx, nil, cfg.Fields)
	if fellBack {
		cfg.Transport = LongPolling
	}
	dialer.Frozen = cfg.Clients + cfg.Publishers
	if free, known := crowd.FreeDescriptors(); known {
		if err := cfg.checkDescriptors(free); err != nil {
			return nil, err
		}
	}
	name := crowd.NewRunName()
	r := &run{
		cfg:    cfg,
		dialer: dialer,
		marks:  crowd.NewMarks(name, cfg.Size),
		begin:  time.Now(),
		meter:  newMeter(),
		gone:   map[string]int{}, refused: map[string]int{},
	}
	if fellBack {
		r.logf(crowd.FallbackNotice)
	}
	r.frozenChannel = cfg.Channels.Named(name, "frozen")
	for i := range cfg.Rooms {
		r.rooms = append(r.rooms, newRoom(cfg.Channels.Room(name, i, cfg.Rooms), i, cfg.Window))
	}
	if cfg.PID > 0 {
		if runtime.GOOS != "linux" {
			return nil, fmt.Errorf("process %d: memory and CPU time are read from /proc, which only exists on Linux", cfg.PID)
		}
		r.server, err = crowd.OpenProcess(cfg.PID)
		if err != nil {
			return nil, err
		}
	}
	if cfg.ProxyPID > 0 {
		r.proxy, err = crowd.OpenProcess(cfg.ProxyPID)
		if err != nil {
			return nil, err
		}
	}
	if self, err := crowd.OpenProcess(crowd.Self()); err == nil {
		r.self = self
	}
	return r, nil
}

func (r *run) runPhases(ctx context.Context, end context.CancelCauseFunc, report *Report) error {
	r.logf("connecting %d clients over %s", r.cfg.Clients, r.cfg.Transport)
	begun := r.now()
	if err := r.connectClients(ctx, end); err != nil {
		return err
	}
	report.Connected, report.OpenSeconds = len(r.clients), (r.now() - begun).Seconds()
	// Pause even if memory is not measured, to let subscriptions spread through a cloud.
	if err := r.waitToSettle(ctx); err != nil {
		return err
	}
	if err := r.readMemory(&report.Memory.IdleBytes); err != nil {
		return err
	}
	for i := range r.cfg.Waves {
		if err := r.publishToAllRooms(ctx, i+1, report); err != nil {
			return err
		}
	}
	if r.cfg.Duration > 0 {
		return r.publishAndMeasure(ctx, end, report)
	}
	return nil
}

// now is the run's clock.
func (r *run) now() time.Duration { return time.Since(r.begin) }

func (r *run) logf(format string, args ...any) {
	if r.cfg.Log != nil {
		r.cfg.Log(fmt.Sprintf(format, args...))
	}
}

func (r *run) waitToSettle(ctx context.Context) error { return crowd.Sleep(ctx, r.cfg.Settle) }

func (r *run) readMemory(into *int64) (err error) {
	if r.server != nil {
		*into, err = r.server.Resident()
		if err != nil {
			return fmt.Errorf("the server's memory: %w", err)
		}
	}
	return nil
}

// countLostClient counts a client that failed to connect or dropped out.
func (r *run) countLostClient(err error) {
	reason := crowd.ErrorText(crowd.HideFields(err, r.cfg.Fields))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.gone[reason]++
}

// recordLag records the furthest that any publisher has fallen behind schedule.
func (r *run) recordLag(by time.Duration) {
	for {
		worst := r.worstLag.Load()
		if int64(by) <= worst || r.worstLag.CompareAndSwap(worst, int64(by)) {
			return
		}
	}
}
