package chaos

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd"
)

// run is one run. Its methods are spread over the files by phase.
type run struct {
	// fixed
	cfg        Config
	dialer     *crowd.Dialer
	marks      *crowd.Marks
	begin      time.Time // zero of the run's clock
	living     context.Context
	door       chan struct{} // semaphore for clients that are connecting or leaving
	rooms      []*room
	publishers []*publisher
	clients    []*client // the subscribers
	speakers   []*client // the publishers' clients
	self       *crowd.Process
	tally      *tally

	stray      atomic.Int64
	notDurable atomic.Bool // a first subscribe got no position

	mu       sync.Mutex
	lags     spread // guarded by mu, like all below: how far this process was behind schedule
	troubles map[string]int
	refused  map[string]int
	gaps     map[string]int
	entry    entry
}

// atOnce is how many clients come in or leave at the same time.
const atOnce = 50

// ErrEarly means that the run's context ended before anything was published.
var ErrEarly = errors.New("interrupted before anything was published: there is nothing to report")

// Run performs a run and returns its report. Losses appear in the report and are not errors. If ctx ends,
// the report covers the run so far.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	report, err := audit(ctx, cfg)
	if err != nil && ctx.Err() != nil {
		return nil, ErrEarly
	}
	return report, err
}

// audit performs the run. cfg has been validated.
func audit(ctx context.Context, cfg Config) (*Report, error) {
	if err := ready(ctx, cfg.Plan); err != nil {
		return nil, err
	}
	living, die := context.WithCancel(context.WithoutCancel(ctx))
	defer die()
	r, err := prepare(ctx, living, cfg)
	if err != nil {
		return nil, err
	}
	staying, quit := context.WithCancel(living)
	var all sync.WaitGroup
	leave := sync.OnceFunc(func() {
		quit()
		for _, c := range slices.Concat(r.clients, r.speakers) {
			c.Interrupt()
		}
		all.Wait()
	})
	defer leave()
	before := r.memory()
	if err := r.enter(ctx, staying, &all); err != nil {
		return nil, err
	}
	report := r.newReport()
	report.Tool.MemoryPerClient = max(0, r.memory()-before) / int64(len(r.clients)+len(r.publishers))
	if err := crowd.Sleep(ctx, cfg.Settle); err != nil {
		return nil, err
	}
	end := r.publish(ctx, report)
	r.logf("disconnecting the clients")
	leave()
	r.conclude(report, end)
	return report, nil
}

func prepare(ctx, living context.Context, cfg Config) (*run, error) {
	dialer, err := crowd.NewDialer(ctx, cfg.URL, cfg.TLS, cfg.Token, networkDelay, cfg.Header)
	if err != nil {
		return nil, err
	}
	if free, known := crowd.OpenFiles(); known {
		// A publisher over long-polling has two connections, and so has a client that says goodbye.
		if need := cfg.Clients + 2*cfg.Publishers + atOnce + 32; need > free {
			return nil, fmt.Errorf("%d clients need %d open files, but this process may open only %d more; raise ulimit -n or use fewer clients", cfg.Clients, need, free)
		}
	}
	name := crowd.NewRun()
	r := &run{
		cfg: cfg, dialer: dialer, marks: crowd.NewMarks(name, cfg.Size), begin: time.Now(), living: living,
		door: make(chan struct{}, atOnce), tally: newTally(cfg.kinds(), cfg.Late, cfg.Duration+cfg.Grace),
		troubles: map[string]int{}, refused: map[string]int{}, gaps: map[string]int{},
	}
	if self, err := crowd.OpenProcess(crowd.Self()); err == nil {
		r.self = self
	}
	rooms := min(cfg.Rooms, cfg.Clients)
	for i := range rooms {
		r.rooms = append(r.rooms, &room{Room: crowd.Room{Index: i, Channel: fmt.Sprintf("/chaos/%s/%d", name, i)}})
	}
	for i := range min(cfg.Publishers, rooms) {
		p := &publisher{run: r, back: make(chan struct{})}
		for j := i; j < rooms; j += min(cfg.Publishers, rooms) {
			p.rooms = append(p.rooms, r.rooms[j])
		}
		r.publishers = append(r.publishers, p)
	}
	return r, nil
}

// now is the run's clock.
func (r *run) now() time.Duration { return time.Since(r.begin) }

// address returns the index of a client's source address.
func (r *run) address(client int) int {
	if r.cfg.Addresses > 0 {
		return client % r.cfg.Addresses
	}
	return client
}

func (r *run) logf(format string, args ...any) {
	if r.cfg.Log != nil {
		r.cfg.Log(fmt.Sprintf(format, args...))
	}
}

// memory returns this process's resident memory after releasing garbage.
func (r *run) memory() int64 {
	if r.self == nil {
		return 0
	}
	debug.FreeOSMemory()
	bytes, err := r.self.Resident()
	if err != nil {
		return 0
	}
	return bytes
}

// maxReasons bounds how many reasons are counted separately.
const maxReasons = 50

// countReason counts a reason.
func (r *run) countReason(in map[string]int, reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, known := in[reason]; !known && len(in) >= maxReasons {
		reason = "other"
	}
	in[reason]++
}

func (r *run) trouble(why string) { r.countReason(r.troubles, why) }

// refuse notes that the server did not take a message.
func (r *run) refuse(to *room, seq int64, why string) {
	to.note(seq, refused)
	r.countReason(r.refused, why)
}

// countReply counts the reply to a publish. It ignores that of a balancer that lost the comet mid-request, and of a
// comet whose store did not answer, since the message may or may not have been taken.
func (r *run) countReply(m *bayeux.Message) {
	switch room, seq, ok := crowd.PublishedAs(m, r.rooms); {
	case !ok || m.Error == string(bayeux.ErrorCometLost) || m.Error == string(bayeux.ErrorStoreTimeout):
	case m.Successful:
		room.note(seq, taken)
	default:
		r.refuse(room, seq, m.Error)
	}
}

// countDeliveries counts the deliveries of one frame or answer.
func (r *run) countDeliveries(c *client, text []byte) {
	m, rest, found := r.marks.Next(text)
	if !found {
		return
	}
	for now := r.now(); found; m, rest, found = r.marks.Next(rest) {
		if c.room == nil || !c.room.Has(m) {
			r.stray.Add(1)
			continue
		}
		c.room.note(m.Seq, seen)
		arrival := c.got.Add(m.Seq)
		if c.audit != nil && arrival != crowd.Doubled {
			r.audited(c, m.Seq)
		}
		switch arrival {
		case crowd.Doubled:
			r.tally.count(c.kind, m.Sent, func(d *Deliveries) { d.Doubled++ })
		case crowd.Overtaken:
			r.tally.delivery(c.kind, m.Sent, now, func(d *Deliveries) { d.Delivered++; d.Overtaken++ })
		case crowd.InOrder:
			r.tally.delivery(c.kind, m.Sent, now, func(d *Deliveries) { d.Delivered++ })
		}
	}
}

// recordLag records how far this process was behind schedule.
func (r *run) recordLag(by time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lags.add(by)
}

// errNobody is wrapped by the error of a run in which no client could connect.
var errNobody = errors.New("no client could connect")
