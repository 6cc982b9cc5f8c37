package cluster

import (
	"bytes"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// logs is where everything that the gossip says goes: to zap, at a bounded rate,
// and into the counters.
type logs struct {
	// Fixed after construction.
	log   *zap.Logger
	count *counters

	limit   limiter
	leaving atomic.Bool // other nodes are no longer expected to answer
	closed  atomic.Bool // set after Run, when memberlist's timers may still log
}

// Write handles one line from memberlist's logger: "[LEVEL] memberlist: text". memberlist reports
// refused packets only in its log, so they are counted here by matching the text. A test pins these
// texts.
func (l *logs) Write(line []byte) (int, error) {
	size := len(line)
	if l.closed.Load() {
		return size, nil
	}
	level, text := splitLine(line)
	if strings.Contains(text, net.ErrClosed.Error()) || strings.HasSuffix(text, ": operation was canceled") {
		level = zapcore.DebugLevel // interrupted by this node's shutdown
	}
	if strings.HasPrefix(text, "Failed fallback TCP ping") {
		level = zapcore.DebugLevel // like an unanswered UDP ping; a node failure is logged separately
	}
	if l.leaving.Load() && strings.HasPrefix(text, "Suspect ") {
		level = zapcore.DebugLevel
	}
	l.line(classify(level, text), level, text)
	return size, nil
}

// line logs one line if the limit of its class allows.
func (l *logs) line(class lineClass, level zapcore.Level, text string, fields ...zap.Field) {
	switch class {
	case lineRefusedKey:
		l.count.refusedKey.Add(1)
	case lineRefusedLabel:
		l.count.refusedLabel.Add(1)
	case lineMalformed:
		l.count.malformed.Add(1)
	}
	entry := l.log.Check(level, text)
	if entry == nil {
		return
	}
	ok, suppressed := l.limit.allow(class, time.Now())
	if !ok {
		l.count.unlogged.Add(1)
		return
	}
	if suppressed > 0 {
		fields = append(fields, zap.Uint64("suppressed", suppressed))
	}
	entry.Write(fields...)
}

// splitLine takes the level off a line of memberlist's.
func splitLine(line []byte) (zapcore.Level, string) {
	line = bytes.TrimSpace(line)
	level := zapcore.InfoLevel
	if bytes.HasPrefix(line, []byte("Err: ")) {
		level = zapcore.ErrorLevel
	}
	if len(line) > 0 && line[0] == '[' {
		if end := bytes.IndexByte(line, ']'); end > 0 {
			level = levelOf(string(line[1:end]))
			line = bytes.TrimSpace(line[end+1:])
		}
	}
	return level, strings.TrimPrefix(string(line), "memberlist: ")
}

func levelOf(name string) zapcore.Level {
	switch name {
	case "DEBUG", "TRACE":
		return zapcore.DebugLevel
	case "WARN":
		return zapcore.WarnLevel
	case "ERR", "ERROR":
		return zapcore.ErrorLevel
	}
	return zapcore.InfoLevel
}

// classify finds the limit for a line of memberlist's, and what it counts as.
func classify(level zapcore.Level, text string) lineClass {
	switch {
	case strings.HasPrefix(text, "Decrypt packet failed"):
		return lineRefusedKey
	case strings.HasPrefix(text, "failed to receive: ") && strings.Contains(text, "crypt"):
		return lineRefusedKey
	case strings.HasPrefix(text, "discarding") && strings.Contains(text, "unacceptable label"):
		return lineRefusedLabel
	}
	switch level {
	case zapcore.DebugLevel:
		return lineDebug
	case zapcore.InfoLevel:
		return lineInfo
	case zapcore.WarnLevel:
		return lineWarn
	}
	return lineError
}

// lineClass selects the rate limit for a log line. Refusals have their own classes, so that a flood
// from outside does not suppress other lines.
type lineClass uint8

const (
	lineDebug lineClass = iota
	lineInfo
	lineWarn
	lineError
	lineRefusedKey
	lineRefusedLabel
	lineMalformed
	lineJoin
	lineClasses // how many there are
)

// A class may log lineBurst lines at once and one more every lineEvery.
const (
	lineBurst = 5
	lineEvery = 2 * time.Second
)

// limiter is a token bucket for each class of lines.
type limiter struct {
	mu      sync.Mutex
	buckets [lineClasses]bucket // guarded by mu
}

type bucket struct {
	used       int       // tokens taken
	since      time.Time // tokens have been refilled up to this time
	suppressed uint64    // lines not logged since the last one that was
}

// allow reports whether a line may be logged now, and how many before it were not.
func (l *limiter) allow(class lineClass, now time.Time) (ok bool, suppressed uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := &l.buckets[class]
	if back := int(now.Sub(b.since) / lineEvery); back >= b.used {
		b.used, b.since = 0, now
	} else {
		b.used -= back
		b.since = b.since.Add(time.Duration(back) * lineEvery)
	}
	if b.used == lineBurst {
		b.suppressed++
		return false, 0
	}
	b.used++
	suppressed, b.suppressed = b.suppressed, 0
	return true, suppressed
}
