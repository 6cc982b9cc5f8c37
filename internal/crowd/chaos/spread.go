package chaos

import (
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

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
