package comet

import (
	"fmt"
	"sync"
	"time"

	"go.uber.org/zap"
)

// logLimiter limits log lines that clients can trigger to one per second.
type logLimiter struct {
	mu sync.Mutex
	// guarded by mu
	last       time.Time
	suppressed int
}

// allow reports whether a line may be logged now, and how many were suppressed since the last.
func (s *logLimiter) allow(now time.Time) (suppressed int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.last) < time.Second {
		s.suppressed++
		return 0, false
	}
	suppressed, s.last, s.suppressed = s.suppressed, now, 0
	return suppressed, true
}

// warning is a task that writes a log line on behalf of code that holds a lock.
type warning func()

func (w warning) run() { w() }

// maxLogged is how many bytes of untrusted text are logged.
const maxLogged = 100

func truncate(text string) string { return text[:min(len(text), maxLogged)] }

// debugLog logs fasthttp's messages at debug level, since they concern single broken connections.
type debugLog struct{ log *zap.Logger }

func (q debugLog) Printf(format string, args ...any) {
	q.log.Debug("fasthttp: " + fmt.Sprintf(format, args...))
}

// shortID is what a log may hold of a clientId, which is a credential: the tag
// and a little more.
func shortID(id string) string { return id[:min(12, len(id))] }
