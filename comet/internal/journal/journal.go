package journal

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/sleep"
)

const (
	// checkPeriod is how often the store is asked what it holds.
	checkPeriod = time.Second
	// askTimeout limits each question to the store.
	askTimeout = 2 * time.Second
	// noticeTime is how long a comet, even one that is frozen for a while, may take to notice that the log has a new ID.
	noticeTime = 10 * time.Second
)

// ErrAway means that the store has not answered.
var ErrAway = errors.New("the store has not been reached")

// Config is what a [Journal] needs. The functions are called without locks.
type Config struct {
	Store store.Store
	// Channels are the durable channels and patterns.
	Channels []string
	// Deliver is called with each new entry, in order.
	Deliver func(*Entry)
	// Lapsed is called, between two calls of Deliver, when entries after [Journal.Delivered] will not be delivered: the
	// store was replaced, or cut while it was out of reach.
	Lapsed func()
	// Checked is called after each check of the store, with its result.
	Checked func(error)
	// HasSubscribers reports whether somebody has subscribed already.
	HasSubscribers func() bool
}

// Journal reads a store.
type Journal struct {
	cfg       Config
	coverage  *Coverage
	gate      *Gate
	asking    chan struct{} // holds a token while the store is asked for its span
	head      atomic.Uint64 // that of the ring
	delivered atomic.Uint64

	mu sync.RWMutex
	// guarded by mu
	ring     ring
	span     store.Span
	former   string             // the ID before that of the span
	replaced time.Time          // when the ID last changed
	followed string             // the ID of the log that the ring is from
	lost     uint64             // the end of the newest hole that a read has met
	asked    int                // how many questions for the span have begun
	storeErr error              // the result of the last one
	restart  context.CancelFunc // makes the reader begin again
}

// New returns a journal that has not reached its store yet.
func New(cfg Config) *Journal {
	return &Journal{
		cfg: cfg, coverage: NewCoverage(cfg.Store, cfg.Channels), gate: newGate(),
		asking: make(chan struct{}, 1), storeErr: ErrAway, restart: func() {},
	}
}

// Coverage says from which positions the log is complete. The journal reads without regard to that. The caller runs it.
func (j *Journal) Coverage() *Coverage { return j.coverage }

// Gate is for the callers of [Journal.FindEarlier].
func (j *Journal) Gate() *Gate { return j.gate }

// Head is the position of the newest entry that has been read, or 0 until the store has been reached.
func (j *Journal) Head() uint64 { return j.head.Load() }

// Now is where a subscription begins that wants nothing of the past, or 0 until the store has been reached. After a late
// start, the head may lie before the time when its channels became durable.
func (j *Journal) Now(name string) uint64 {
	if j.Head() == 0 {
		return 0
	}
	return max(j.Head(), j.coverage.Since(name))
}

// Delivered is the position up to which Deliver has returned.
func (j *Journal) Delivered() uint64 { return j.delivered.Load() }

// BeforeSkip returns the position of the newest record in place of one that the log has skipped since, and any other as it is.
// Until the next record, the head of a comet that has started after the skip is above that of one that has started before,
// although both have read the same.
func (j *Journal) BeforeSkip(position uint64) uint64 {
	if span, _ := j.Status(); position <= span.End {
		return min(position, span.End-span.Skipped)
	}
	return position
}

// Status returns what the store held when it last answered, and an error if it is away.
func (j *Journal) Status() (store.Span, error) {
	j.mu.RLock()
	defer j.mu.RUnlock()
	return j.span, j.storeErr
}

// Identity says which log a comet reads.
type Identity struct {
	// Log is the store's unique ID.
	Log string
	// Former is the ID that the store had until a moment ago, as before a restore. Comets notice that one after the other, and
	// must not take each other for users of different stores meanwhile.
	Former string
}

// KnownIdentity is empty until the store has answered.
func (j *Journal) KnownIdentity() Identity {
	j.mu.RLock()
	defer j.mu.RUnlock()
	id := Identity{Log: j.span.Log}
	if j.former != "" && time.Since(j.replaced) < noticeTime {
		id.Former = j.former
	}
	return id
}

// Identity is KnownIdentity, but asks the store if need be.
func (j *Journal) Identity(ctx context.Context) Identity {
	if id := j.KnownIdentity(); id.Log != "" {
		return id
	}
	_, _ = j.refreshSpan(ctx) // without an answer, the result is empty
	return j.KnownIdentity()
}

// Follows reports whether the reader has reached the log with this ID. Until then, the coverage may be that of a former log.
func (j *Journal) Follows(log string) bool {
	j.mu.RLock()
	defer j.mu.RUnlock()
	return j.followed == log
}

// Run reads the store until ctx ends.
func (j *Journal) Run(ctx context.Context) {
	var reading sync.WaitGroup
	defer reading.Wait()
	reading.Go(func() {
		began, late := time.Now(), false
		repeatEvery(ctx, checkPeriod/4, func() {
			j.followStore(ctx, began, late)
			late = true
		})
	})
	repeatEvery(ctx, checkPeriod, func() {
		_, err := j.refreshSpan(ctx)
		j.mu.Lock()
		j.ring.trim(time.Now()) // also while the store is away
		j.mu.Unlock()
		if ctx.Err() == nil {
			j.cfg.Checked(err)
		}
	})
}

// repeatEvery calls f at once, and again after each pause, until ctx ends.
func repeatEvery(ctx context.Context, pause time.Duration, f func()) {
	for ctx.Err() == nil {
		f()
		sleep.For(ctx, pause)
	}
}

// followStore follows the store from its end, for as long as there is no hole.
//
// Other comets forward nothing that this one can read. So if the store is first reached late, or after somebody has
// subscribed, it goes back to when the journal began. It does not otherwise, because that relies on two clocks.
func (j *Journal) followStore(ctx context.Context, began time.Time, late bool) {
	ctx, restart := context.WithCancel(ctx)
	defer restart()
	declaring, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	if err := j.coverage.syncWithStore(declaring); err != nil {
		return // the checks say why
	}
	span, err := j.refreshSpan(ctx)
	if err != nil {
		return
	}
	from := span.End
	if j.Head() == 0 && (late || j.cfg.HasSubscribers()) {
		seeking, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		position, err := j.cfg.Store.Seek(seeking, began)
		if err != nil {
			return
		}
		from = min(from, position)
	} else if j.Head() > 0 && !j.Follows(span.Log) { // other comets have written to the restored log already
		from = min(from, max(j.Head(), span.Start, j.coverage.Since("/**")))
	}
	j.mu.Lock()
	j.ring, j.followed, j.restart = newRing(from), span.Log, restart
	j.ring.erased = span.Erased
	lapsed := j.head.Swap(from) != 0
	if j.span.Log != span.Log {
		restart()
	}
	j.mu.Unlock()
	if lapsed {
		j.cfg.Lapsed()
	}
	j.delivered.Store(from)
	_ = j.cfg.Store.Follow(ctx, from, j.deliverRecord) // whatever the reason, it begins again
}

func (j *Journal) deliverRecord(r store.Record) {
	if !bayeux.ValidChannel(r.Channel) || bayeux.IsWild(r.Channel) {
		return // no comet has written this
	}
	j.mu.Lock()
	e := j.ring.newEntry(r)
	j.ring.add(e, time.Now())
	j.head.Store(r.Position)
	j.mu.Unlock()
	j.cfg.Deliver(e)
	j.delivered.Store(r.Position)
}

// refreshSpan returns a span that is not older than the call. Callers that come during a question share the next one.
func (j *Journal) refreshSpan(ctx context.Context) (store.Span, error) {
	j.mu.RLock()
	before := j.asked
	j.mu.RUnlock()
	select {
	case j.asking <- struct{}{}:
		defer func() { <-j.asking }()
	case <-ctx.Done():
		return store.Span{}, ctx.Err()
	}
	j.mu.Lock()
	answered, head := j.asked > before, j.ring.head
	if !answered {
		j.asked++
	}
	j.mu.Unlock()
	if answered {
		return j.Status()
	}
	// Others wait for this answer too, so the caller's deadline must not pass for an outage.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), askTimeout)
	defer cancel()
	span, err := j.cfg.Store.Span(ctx)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.storeErr = err
	if err != nil {
		return span, err
	}
	if span.Log != j.span.Log || span.End < head { // replaced, or restored from a backup
		j.restart()
	}
	if span.Log != j.span.Log {
		j.former, j.replaced = j.span.Log, time.Now()
	}
	j.span, j.ring.erased = span, span.Erased
	j.ring.trim(time.Now())
	return span, nil
}
