// Package eventlog keeps the last lines of a log in memory, for those who ask a running program what
// happened lately. It has no goroutine; one mutex guards the lines.
//
// The balancer logs several lines about one change, such as the restart of a server. [Events] joins those lines
// (events.go), and words each change as sentences (sentences.go and fields.go).
package eventlog

import (
	"sync"
	"time"

	"go.uber.org/zap/zapcore"

	"github.com/halleycomet/halley/internal/program/redact"
)

// Line is one line of the log.
type Line struct {
	Time    time.Time      `json:"time"`
	Level   string         `json:"level"`
	Message string         `json:"message"`
	Fields  map[string]any `json:"fields,omitempty"`
	// Why has the fields reason and error as sentences.
	Why string `json:"why,omitempty"`
	// Summary is one sentence that says what has happened, and Details are any further sentences.
	// [Events] and [Describe] set them.
	Summary string `json:"summary,omitempty"`
	Details string `json:"details,omitempty"`
}

// Lines holds the most recent log lines. The zero value keeps none.
type Lines struct {
	mu   sync.Mutex
	ring []Line // guarded by mu, like next
	next int    // total number of lines added
}

// New keeps the last n lines.
func New(n int) *Lines { return &Lines{ring: make([]Line, n)} }

// List returns the lines, newest first.
func (l *Lines) List() []Line {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := make([]Line, 0, min(l.next, len(l.ring)))
	for i := l.next - 1; i >= max(0, l.next-len(l.ring)); i-- {
		all = append(all, l.ring[i%len(l.ring)])
	}
	return all
}

func (l *Lines) add(line Line) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.ring) > 0 {
		l.ring[l.next%len(l.ring)] = line
		l.next++
	}
}

// Core returns a core to use alongside a logger's own. It keeps entries at info level and above, but only
// errors from named loggers, since gossip logs a lot, in its library's wording.
func (l *Lines) Core() zapcore.Core { return &core{lines: l} }

type core struct {
	lines  *Lines
	fields []zapcore.Field
}

func (c *core) Enabled(level zapcore.Level) bool { return level >= zapcore.InfoLevel }

func (c *core) With(fields []zapcore.Field) zapcore.Core {
	return &core{lines: c.lines, fields: append(c.fields[:len(c.fields):len(c.fields)], fields...)}
}

func (c *core) Check(e zapcore.Entry, to *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if c.Enabled(e.Level) && (e.LoggerName == "" || e.Level >= zapcore.ErrorLevel) {
		return to.AddCore(e, c)
	}
	return to
}

func (c *core) Write(e zapcore.Entry, fields []zapcore.Field) error {
	values := zapcore.NewMapObjectEncoder()
	var cause error
	for _, f := range append(c.fields[:len(c.fields):len(c.fields)], fields...) {
		if err, ok := f.Interface.(error); ok && f.Key == "error" {
			cause = err
		}
		f.AddTo(values)
		if value, ok := values.Fields[f.Key]; ok {
			values.Fields[f.Key] = displayValue(value)
		}
	}
	reason, _ := values.Fields["reason"].(string)
	c.lines.add(Line{Time: e.Time, Level: e.Level.String(), Message: e.Message, Fields: values.Fields, Why: explainEvent(reason, cause)})
	return nil
}

// displayValue rounds durations, and hides the passwords of URLs as the log itself does.
func displayValue(value any) any {
	switch v := value.(type) {
	case time.Duration:
		return v.Round(time.Millisecond).String()
	case string:
		return redact.Text(v)
	case []any:
		all := make([]any, len(v))
		for i := range v {
			all[i] = displayValue(v[i])
		}
		return all
	}
	return value
}

func (c *core) Sync() error { return nil }
