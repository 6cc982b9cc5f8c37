package confirm

import (
	"sync/atomic"
	"time"
)

// repliesPerSecond keeps the cost of early replies below a twentieth of a processor, for a comet and its balancer together.
const repliesPerSecond = 500

// Budget limits the early replies of one comet. Beyond it, a message waits for a later period, or until its connect times out.
// It is safe for concurrent use, and once it is spent, asking it costs a single load.
type Budget struct{ left atomic.Int64 }

// Renew begins a period of the given length.
func (b *Budget) Renew(period time.Duration) {
	b.left.Store(max(1, int64(repliesPerSecond*period.Seconds())))
}

// Take reports whether one more early reply is allowed, and counts it.
func (b *Budget) Take() bool { return b.left.Load() > 0 && b.left.Add(-1) >= 0 }
