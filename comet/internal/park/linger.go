package park

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/internal/net/netpoll"
)

const (
	// lingerTime is how long a connection waits in its goroutine for its next request, at most, before it
	// is parked. Resuming a parked connection costs about as much as the request.
	lingerTime = 200 * time.Millisecond
	// maxLingering is how many connections may linger at a time.
	maxLingering = 1024
)

// lingerers interrupts connections that have waited between lingerTime/2 and lingerTime for their next
// request. A timer or deadline per wait would cost a tenth of a short request, because setting the earliest
// timer wakes the runtime's network poller thread.
//
// The lock order is connection, then lingerers.
type lingerers struct {
	waiting atomic.Int32 // connections

	mu sync.Mutex
	// guarded by mu
	newer, older []linger
	timer        *time.Timer
	timing       bool // timer runs
}

// longAgo is a deadline that has passed. (Not the zero time, which means none.)
var longAgo = time.Unix(1, 0)

// linger is one wait of a connection.
type linger struct {
	conn *Conn
	nth  uint32
}

// begin notes a wait; false when too many connections wait.
func (l *lingerers) begin(c *Conn, nth uint32) bool {
	if l.waiting.Add(1) > maxLingering {
		l.waiting.Add(-1)
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.newer = append(l.newer, linger{c, nth})
	if !l.timing {
		l.timing = true
		if l.timer == nil {
			l.timer = time.AfterFunc(lingerTime/2, l.interruptOlderWaits)
		} else {
			l.timer.Reset(lingerTime / 2)
		}
	}
	return true
}

// end notes the end of a wait.
func (l *lingerers) end() { l.waiting.Add(-1) }

// interruptOlderWaits interrupts the older waits, of which most are over.
func (l *lingerers) interruptOlderWaits() {
	l.mu.Lock()
	old := l.older
	l.newer, l.older = nil, l.newer
	l.timing = len(l.older) > 0
	if l.timing {
		l.timer.Reset(lingerTime / 2)
	}
	l.mu.Unlock()
	for _, o := range old {
		o.conn.interruptLinger(o.nth)
	}
	if cap(old) > maxLingering {
		return
	}
	clear(old)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.newer == nil {
		l.newer = old[:0]
	}
}

// linger waits for the next request in the calling goroutine. over reports that the time for lingering is
// up, whether or not anything was read. The read deadline is then undefined.
func (c *Conn) linger(p []byte) (n int, over bool, err error) {
	all := &c.listener.pool.lingerers
	c.mu.Lock()
	c.lingers++
	if !all.begin(c, c.lingers) {
		c.mu.Unlock()
		return 0, true, nil
	}
	c.lingering = true
	c.mu.Unlock()
	n, err = netpoll.Read(c.Conn, p)
	all.end()
	c.mu.Lock()
	defer c.mu.Unlock()
	over, c.lingering = !c.lingering, false
	return n, over, err
}

// interruptLinger ends the nth wait of the connection, if it is still in progress.
func (c *Conn) interruptLinger(nth uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lingering && c.lingers == nth {
		c.lingering = false
		c.Conn.SetReadDeadline(longAgo)
	}
}
