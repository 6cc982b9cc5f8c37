package confirm

import (
	"sync/atomic"
	"time"
)

// unspacedPerSecond keeps the cost of unspaced replies below a twentieth of a CPU, for a comet and its balancer together.
const unspacedPerSecond = 500

// Budget limits how many early replies of one comet need not wait for their session's spacing. A message that waits is in
// doubt for longer, so the spacing applies only where it saves much. Budget is safe for concurrent use, and once it is spent,
// asking it costs a single load.
type Budget struct{ left atomic.Int64 }

// Renew begins a period of the given length.
func (b *Budget) Renew(period time.Duration) {
	b.left.Store(int64(unspacedPerSecond * period.Seconds()))
}

// Take reports whether one more reply is allowed, and counts it.
func (b *Budget) Take() bool { return b.left.Load() > 0 && b.left.Add(-1) >= 0 }
