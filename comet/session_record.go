package comet

import (
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// The log is the only record of a session's fate that outlasts the comet, so it has a line for each cut and each gap.

// recordsPerSecond limits those lines, because a storm can end all sessions at once.
const recordsPerSecond = 100

// recordLimit counts the lines of the present second, and those that were left out.
type recordLimit struct {
	mu      sync.Mutex // a leaf
	began   time.Time
	written int
	omitted int
}

func (l *recordLimit) allow(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.began) >= time.Second {
		l.began, l.written = now, 0
	}
	if l.written == recordsPerSecond {
		l.omitted++
		return false
	}
	l.written++
	return true
}

func (l *recordLimit) takeOmitted() (omitted int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	omitted, l.omitted = l.omitted, 0
	return omitted
}

// record logs what has happened to the session. No lock may be held.
func (s *session) record(level zapcore.Level, text, reason string, fields ...zap.Field) {
	if !s.srv.log.Core().Enabled(level) || !s.srv.records.allow(time.Now()) {
		return
	}
	all := []zap.Field{zap.String("reason", reason), s.userField(), zap.String("session", shortID(s.id))}
	if s.peer {
		all = append(all, zap.Bool("peer", true))
	}
	s.srv.log.Log(level, text, append(all, fields...)...)
}

// logOmittedRecords is called periodically, and when the comet stops.
func (s *Server) logOmittedRecords() {
	if omitted := s.records.takeOmitted(); omitted > 0 {
		s.log.Warn("too many sessions were cut or had gaps to log each one", zap.Int("omitted", omitted))
	}
}
