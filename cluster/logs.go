package cluster

import (
	"bytes"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/halleycomet/halley/internal/loglimit"
)

// gossipLog writes the gossip's log lines to zap at a limited rate, and counts them.
type gossipLog struct {
	// Fixed after construction.
	log      *zap.Logger
	counters *counters

	limits  [lineClasses]loglimit.Limiter
	leaving atomic.Bool // other nodes are no longer expected to answer
	closed  atomic.Bool // set after Run, when memberlist's timers may still log
}

func newGossipLog(log *zap.Logger, count *counters) *gossipLog {
	l := &gossipLog{log: log, counters: count}
	for i := range l.limits {
		l.limits[i].Burst, l.limits[i].Every = lineBurst, lineEvery
	}
	return l
}

// Write handles one line from memberlist's logger: "[LEVEL] memberlist: text". memberlist reports
// refused packets only in its log, so they are counted here by matching the text. A test pins these
// texts.
func (l *gossipLog) Write(line []byte) (int, error) {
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
	if strings.HasPrefix(text, "Refuting a suspect message") {
		level = zapcore.DebugLevel // routine after one late ping, and nothing that an operator can act on
	}
	if l.leaving.Load() && strings.HasPrefix(text, "Suspect ") {
		level = zapcore.DebugLevel
	}
	l.logLimited(classifyLine(level, text), level, text)
	return size, nil
}

// logLimited logs one line if the limit of its class allows.
func (l *gossipLog) logLimited(class lineClass, level zapcore.Level, text string, fields ...zap.Field) {
	switch class {
	case lineRefusedKey:
		l.counters.refusedKey.Add(1)
	case lineRefusedLabel:
		l.counters.refusedLabel.Add(1)
	case lineMalformed:
		l.counters.malformed.Add(1)
	}
	if !l.limits[class].Log(l.log, level, text, fields...) {
		l.counters.unlogged.Add(1)
	}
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

// classifyLine returns the class of a memberlist log line, which selects its rate limit and counter.
func classifyLine(level zapcore.Level, text string) lineClass {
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
