package comet

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/halleycomet/halley/internal/net/panicguard"
)

// logTask is a task that writes a log line on behalf of code that holds a lock.
type logTask func()

func (w logTask) Run() { w() }

// maxLogged is how many bytes of untrusted text are logged.
const maxLogged = 100

func truncateForLog(text string) string { return text[:min(len(text), maxLogged)] }

// debugLog logs fasthttp's messages at debug level, since they concern single broken connections.
type debugLog struct{ log *zap.Logger }

func (l debugLog) Printf(format string, args ...any) {
	l.log.Debug("fasthttp: " + fmt.Sprintf(format, args...))
}

// shortID is what a log may hold of a clientId, which is a credential: the tag
// and a little more.
func shortID(id string) string { return id[:min(12, len(id))] }

// userField names the session's user in a log line, if it has one. No lock may be held, because the policy is asked.
func (s *session) userField() zap.Field {
	if user, _ := s.identify(); user != "" {
		return zap.String("user", cloneTruncated(user))
	}
	return zap.Skip()
}

// ZapLogger returns a logger that writes to a slog.Logger, for [Config.Log] and the like-named fields of the other
// packages:
//
//	cfg.Log = comet.ZapLogger(slog.Default())
//
// The name of the part that logs is in the attribute "logger".
func ZapLogger(to *slog.Logger) *zap.Logger { return zap.New(slogCore{to.Handler()}) }

// slogCore is a zapcore.Core that passes its entries to a slog.Handler.
type slogCore struct{ handler slog.Handler }

func (c slogCore) Enabled(level zapcore.Level) bool {
	return c.handler.Enabled(context.Background(), slogLevel(level))
}

func (c slogCore) With(fields []zapcore.Field) zapcore.Core {
	return slogCore{c.handler.WithAttrs(slogAttrs(fields))}
}

func (c slogCore) Check(entry zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if c.Enabled(entry.Level) {
		return checked.AddCore(entry, c)
	}
	return checked
}

func (c slogCore) Write(entry zapcore.Entry, fields []zapcore.Field) error {
	record := slog.NewRecord(entry.Time, slogLevel(entry.Level), entry.Message, 0)
	if entry.LoggerName != "" {
		record.AddAttrs(slog.String("logger", entry.LoggerName))
	}
	record.AddAttrs(slogAttrs(fields)...)
	return c.handler.Handle(context.Background(), record)
}

func (slogCore) Sync() error { return nil }

// slogLevel relies on both packages having Info at 0, and on slog's levels being 4 apart.
func slogLevel(level zapcore.Level) slog.Level { return min(4*slog.Level(level), slog.LevelError) }

// slogAttrs keeps the order of the fields. One field may have several keys, as an error with details does.
func slogAttrs(fields []zapcore.Field) []slog.Attr {
	attrs := make([]slog.Attr, 0, len(fields))
	values := zapcore.NewMapObjectEncoder()
	for _, field := range fields {
		field.AddTo(values)
		for _, key := range slices.Sorted(maps.Keys(values.Fields)) {
			attrs = append(attrs, slog.Any(key, values.Fields[key]))
		}
		clear(values.Fields)
	}
	return attrs
}

// parserPanicked logs and counts a panic in a parser of one connection, which the caller ends. The input
// that causes it can be sent again at will, so the log is limited.
func (s *Server) parserPanicked(remote net.Addr, fault *panicguard.Panic) {
	s.countRefusal(refusedPanic, zap.Stringer("remote", remote))
	s.panicWarnings.Log(s.log, zap.ErrorLevel, "panic while reading from a client; closing its connection",
		zap.Stringer("remote", remote), zap.Any("panic", fault.Value), zap.ByteString("stack", fault.Stack))
}

// panicReporter has the connections of a [TLSListener] report the panics of TLS that end them.
type panicReporter struct {
	net.Listener
	report func(net.Addr, *panicguard.Panic)
}

func (r panicReporter) Accept() (net.Conn, error) {
	conn, err := r.Listener.Accept()
	if secured, ok := conn.(interface {
		OnPanic(func(net.Addr, *panicguard.Panic))
	}); ok {
		secured.OnPanic(r.report)
	}
	return conn, err
}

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
