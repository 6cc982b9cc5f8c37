package engine

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"golang.org/x/time/rate"

	"github.com/halleycomet/halley/internal/loglimit"
)

// logger takes the server's log. Strangers can cause warnings and errors, so their rate is limited.
type logger struct {
	log          *zap.Logger
	fail         func(error)
	noteNamesake func()
	limit        *rate.Limiter
	omitted      atomic.Int64
	dials        loglimit.Limiter // about nodes that cannot be reached
}

func newLogger(log *zap.Logger, fail func(error), noteNamesake func()) *logger {
	return &logger{log: log, fail: fail, noteNamesake: noteNamesake, limit: rate.NewLimiter(2, 100), dials: loglimit.Limiter{Every: 10 * time.Second}}
}

// failedDial begins the error that the server logs for each attempt to reach another node, several times a second.
const failedDial = "Error trying to connect to route"

// duplicateName is in the error that the server logs when a node with its own name connects. It reports that in no other way.
const duplicateName = "Remote server has a duplicate name"

func (l *logger) Errorf(format string, args ...any) {
	if strings.Contains(format, duplicateName) {
		l.noteNamesake()
	}
	if !strings.HasPrefix(format, failedDial) {
		l.write(zap.ErrorLevel, format, args)
		return
	}
	// A node is away at each restart, and the other two go on without it.
	l.dials.Log(l.log, zap.WarnLevel, "cannot reach another node of the store", zap.String("text", fmt.Sprintf(format, args...)))
}

func (l *logger) write(level zapcore.Level, format string, args []any) {
	if !l.log.Core().Enabled(level) {
		return
	}
	if level > zap.DebugLevel && !l.limit.Allow() {
		l.omitted.Add(1)
		return
	}
	fields := []zap.Field{zap.String("text", fmt.Sprintf(format, args...))}
	if n := l.omitted.Swap(0); n > 0 {
		fields = append(fields, zap.Int64("linesOmitted", n))
	}
	l.log.Log(level, "nats", fields...)
}

func (l *logger) Noticef(format string, args ...any) { l.write(zap.DebugLevel, format, args) }
func (l *logger) Fatalf(format string, args ...any)  { l.fail(fmt.Errorf(format, args...)) }
func (l *logger) Debugf(string, ...any)              {}
func (l *logger) Tracef(string, ...any)              {}

func (l *logger) Warnf(format string, args ...any) {
	// The server thinks that nodes are not verified, since no authority vouches for them. The secret does.
	if !strings.Contains(format, "solicited routes will not be verified") {
		l.write(zap.WarnLevel, format, args)
	}
}
