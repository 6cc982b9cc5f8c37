package load

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/halleycomet/halley/internal/crowd"
)

// Latencies are kept in microseconds with three digits, up to a minute; what takes
// longer counts as a minute.
const (
	maxLatency = int64(time.Minute / time.Microsecond)
	digits     = 3
)

// shards is the number of locks that deliveries are spread over.
const shards = 16

// meter counts deliveries. Clients write to its shards; Run reads them.
type meter struct {
	from, until atomic.Int64 // messages sent in this period are measured; nanoseconds of the run
	shards      [shards]shard
}

type shard struct {
	mu sync.Mutex
	counts
	latency *hdrhistogram.Histogram
	_       [64]byte // padding against false sharing
}

// counts holds the number of deliveries by kind.
type counts struct {
	first     int64 // first delivery of a message to a client
	doubled   int64
	overtaken int64 // also counted in first
	stray     int64 // of another room, or never published
}

func newMeter() *meter {
	m := &meter{}
	m.from.Store(1<<63 - 1)
	for i := range m.shards {
		m.shards[i].latency = hdrhistogram.New(1, maxLatency, digits)
	}
	return m
}

// setPeriod sets the period in which a message must be sent for its latency to be recorded.
func (m *meter) setPeriod(from, until time.Duration) {
	m.until.Store(int64(until))
	m.from.Store(int64(from))
}

// countDeliveries counts the deliveries of one frame or answer, which were read at now.
// The client's set belongs to the caller.
func (m *meter) countDeliveries(client int, r *room, s *crowd.Seen, k *crowd.Marks, text []byte, now time.Duration) {
	mk, rest, found := k.Next(text)
	if !found {
		return
	}
	sh := &m.shards[client%shards]
	from, until := time.Duration(m.from.Load()), time.Duration(m.until.Load())
	sh.mu.Lock()
	defer sh.mu.Unlock()
	for ; found; mk, rest, found = k.Next(rest) {
		if r == nil || !r.Has(mk) {
			sh.stray++
			continue
		}
		switch s.Add(mk.Seq) {
		case crowd.Doubled:
			sh.doubled++
			continue
		case crowd.Overtaken:
			sh.overtaken++
		case crowd.InOrder:
		}
		sh.first++
		if mk.Sent >= from && mk.Sent < until {
			// Within the bounds of the histogram nothing can fail.
			_ = sh.latency.RecordValue(min(max(int64((now-mk.Sent)/time.Microsecond), 1), maxLatency))
		}
		r.countDelivery(mk.Seq)
	}
}

// totalCounts sums the shards.
func (m *meter) totalCounts() counts {
	var all counts
	for i := range m.shards {
		sh := &m.shards[i]
		sh.mu.Lock()
		all.first += sh.first
		all.doubled += sh.doubled
		all.overtaken += sh.overtaken
		all.stray += sh.stray
		sh.mu.Unlock()
	}
	return all
}

// mergedLatencies merges the histograms.
func (m *meter) mergedLatencies() *hdrhistogram.Histogram {
	all := hdrhistogram.New(1, maxLatency, digits)
	for i := range m.shards {
		sh := &m.shards[i]
		sh.mu.Lock()
		all.Merge(sh.latency)
		sh.mu.Unlock()
	}
	return all
}
