package chaos

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/halleycomet/halley/internal/web/movewire"
)

// transitMargin is how long before a fault a message may be due and still count as in transit when the fault
// begins.
const transitMargin = time.Second

// handshakeSlot is the width of the counters of handshakes, from which the busiest second is found.
const handshakeSlot = 100 * time.Millisecond

// tally counts events per fault and along the time axis.
type tally struct {
	// fixed
	kinds    []Kind
	late     time.Duration
	interval time.Duration // of the points

	windows        atomic.Pointer[[]*window] // window 0 precedes the first fault; the slice is replaced at each fault
	points         []point
	handshakeSlots []atomic.Int32 // handshakes in each slot

	origin     atomic.Int64 // when the publishing began: nanoseconds of the run
	delivered  atomic.Int64
	handshakes atomic.Int64 // handshakes
	up         atomic.Int64 // clients that are connected

	changing sync.Mutex    // held while up changes
	changed  time.Duration // when up last changed; guarded by changing
}

// window is the time from a fault to the next.
type window struct {
	what string
	at   time.Duration

	mu       sync.Mutex
	until    time.Duration // guarded by mu, like all below
	err      string
	latency  histogram
	arrivals arrivalCounts
	moves    map[movewire.Reason]int // of sessions between Halley's comets, by result; may be nil
	groups   []group                 // by kind
}

// group is what clients of one kind went through in a window.
type group struct {
	hit, resumed, away int
	back               histogram
	silence            histogram // the longest of each client
	Deliveries
}

// point is one interval of the time axis.
type point struct {
	published, delivered atomic.Int64
	up                   atomic.Int64 // one more than how many clients were connected after the last change; 0: nothing changed
	cut                  atomic.Int64 // clients counted in up that later turned out to be cut off

	mu      sync.Mutex
	latency histogram // guarded by mu
}

func newTally(kinds []Kind, late, length time.Duration) *tally {
	t := &tally{kinds: kinds, late: late, interval: pointInterval(length)}
	t.points = make([]point, length/t.interval+1)
	t.handshakeSlots = make([]atomic.Int32, length/handshakeSlot+1)
	t.windows.Store(&[]*window{t.newWindow("", 0)})
	t.origin.Store(farFuture)
	return t
}

// farFuture is a time that is never reached.
const farFuture = 1<<62 - 1

// markStart says that the publishing begins.
func (t *tally) markStart(at time.Duration) {
	t.origin.Store(int64(at))
	t.addConnected(0, at)
}

// sinceStart is how long the publishing has lasted at a moment; negative before it.
func (t *tally) sinceStart(moment time.Duration) time.Duration {
	return moment - time.Duration(t.origin.Load())
}

// pointInterval returns a round time between two points, chosen to give about 300 points.
func pointInterval(length time.Duration) time.Duration {
	for _, d := range []time.Duration{100 * time.Millisecond, 200 * time.Millisecond, 500 * time.Millisecond,
		time.Second, 2 * time.Second, 5 * time.Second, 10 * time.Second, 30 * time.Second, time.Minute} {
		if length/d <= 400 {
			return d
		}
	}
	return 5 * time.Minute
}

func (t *tally) newWindow(what string, at time.Duration) *window {
	return &window{what: what, at: at, groups: make([]group, len(t.kinds))}
}

// beginWindow marks a fault. Only one goroutine at a time may do that.
func (t *tally) beginWindow(what string, at time.Duration) *window {
	w := t.newWindow(what, at)
	all := append([]*window(nil), *t.windows.Load()...)
	all = append(all, w)
	t.windows.Store(&all)
	return w
}

// windowAt is the window in which a moment lies.
func (t *tally) windowAt(at time.Duration) *window {
	all := *t.windows.Load()
	i := len(all) - 1
	for i > 0 && all[i].at > at {
		i--
	}
	return all[i]
}

// pointAt returns the point that contains moment. Times past the end map to the last point.
func (t *tally) pointAt(moment time.Duration) *point {
	return &t.points[min(max(0, int(t.sinceStart(moment)/t.interval)), len(t.points)-1)]
}

// addConnected counts clients that came or went.
func (t *tally) addConnected(by int64, now time.Duration) {
	t.changing.Lock()
	defer t.changing.Unlock()
	// A caller that was overtaken must not update an earlier point, or later points would lack its change.
	now = max(now, t.changed)
	t.changed = now
	up := t.up.Add(by)
	if t.sinceStart(now) >= 0 {
		t.pointAt(now).up.Store(up + 1)
	}
}

// countCutOff counts a client that notices now that it has been away since a moment in the past.
func (t *tally) countCutOff(since, now time.Duration) {
	for i := max(0, t.sinceStart(since)/t.interval); i < min(t.sinceStart(now)/t.interval, time.Duration(len(t.points))); i++ {
		t.points[i].cut.Add(1)
	}
}

// countDelivery counts the delivery of a message to one client. due is when the message was due.
func (t *tally) countDelivery(kind int, due, now time.Duration, count func(*Deliveries)) {
	w := t.windowAt(due + transitMargin)
	w.mu.Lock()
	d := &w.groups[kind].Deliveries
	count(d)
	took := now - due
	if took > t.late {
		d.Late++
	}
	w.latency.add(took)
	w.mu.Unlock()
	p := t.pointAt(due)
	p.mu.Lock()
	p.latency.add(took)
	p.mu.Unlock()
	t.pointAt(now).delivered.Add(1)
	t.delivered.Add(1)
}

// updateCounts updates other counters for a message, in the window that the time at is attributed to.
func (t *tally) updateCounts(kind int, at time.Duration, count func(*Deliveries)) {
	w := t.windowAt(at + transitMargin)
	w.mu.Lock()
	defer w.mu.Unlock()
	count(&w.groups[kind].Deliveries)
}

// countMove counts a session that was to move to another comet.
func (t *tally) countMove(result movewire.Reason, now time.Duration) {
	w := t.windowAt(now)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.addMoves(result, 1)
}

func (w *window) addMoves(result movewire.Reason, n int) {
	if w.moves == nil {
		w.moves = map[movewire.Reason]int{}
	}
	w.moves[result] += n
}

// countHandshake counts a handshake request.
func (t *tally) countHandshake(now time.Duration) {
	if at := t.sinceStart(now); at >= 0 {
		t.handshakeSlots[min(int(at/handshakeSlot), len(t.handshakeSlots)-1)].Add(1)
		t.handshakes.Add(1)
	}
}

// handshakesBetween returns the number of handshakes in a period and in its busiest second.
func (t *tally) handshakesBetween(from, to time.Duration) (all, peak int) {
	second := int(time.Second / handshakeSlot)
	from, to = max(0, t.sinceStart(from)), max(0, t.sinceStart(to))
	first, last := min(int(from/handshakeSlot), len(t.handshakeSlots)), min(int(to/handshakeSlot), len(t.handshakeSlots))
	sum := 0
	for i := first; i < last; i++ {
		n := int(t.handshakeSlots[i].Load())
		all += n
		sum += n
		if i-second >= first {
			sum -= int(t.handshakeSlots[i-second].Load())
		}
		peak = max(peak, sum)
	}
	return all, peak
}

// histogram is a histogram of durations in microseconds, with two significant digits, capped at one hour. It
// is allocated on first use.
type histogram struct{ hdr *hdrhistogram.Histogram }

const (
	maxMicros = int64(time.Hour / time.Microsecond)
	digits    = 2
)

func (h *histogram) add(d time.Duration) {
	h.allocate()
	// Within the bounds of the histogram nothing can fail.
	_ = h.hdr.RecordValue(min(max(int64(d/time.Microsecond), 1), maxMicros))
}

func (h *histogram) allocate() {
	if h.hdr == nil {
		h.hdr = hdrhistogram.New(1, maxMicros, digits)
	}
}

func (h *histogram) merge(other histogram) {
	if other.hdr != nil {
		h.allocate()
		h.hdr.Merge(other.hdr)
	}
}

func (h *histogram) percentiles() Times {
	if h.hdr == nil {
		return Times{}
	}
	at := func(percent float64) float64 { return float64(h.hdr.ValueAtPercentile(percent)) / 1000 }
	return Times{Count: h.hdr.TotalCount(), P50: at(50), P90: at(90), P99: at(99), Max: float64(h.hdr.Max()) / 1000}
}
