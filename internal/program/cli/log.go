package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"unicode"

	"go.uber.org/zap"
	"go.uber.org/zap/buffer"
	"go.uber.org/zap/zapcore"
)

// LogLevel is the lowest level that is logged.
type LogLevel string

// The levels, from the most talkative.
const (
	LogDebug LogLevel = "debug"
	LogInfo  LogLevel = "info"
	LogWarn  LogLevel = "warn"
	LogError LogLevel = "error"
)

// Log declares --log-level and returns its variable.
func (s *Settings) Log() *LogLevel {
	level := LogInfo
	Enum(s, &level, "log-level", []LogLevel{LogDebug, LogInfo, LogWarn, LogError}, "Lowest level to log. The log goes to standard error.")
	return &level
}

// LogFormat is the format of log lines.
type LogFormat string

// The formats.
const (
	LogAuto LogFormat = "auto" // text on a terminal, else JSON
	LogJSON LogFormat = "json"
	LogText LogFormat = "text"
)

// LogFormat declares --log-format and returns its variable.
func (s *Settings) LogFormat() *LogFormat {
	format := LogAuto
	Enum(s, &format, "log-format", []LogFormat{LogAuto, LogJSON, LogText}, "Format of the log. auto writes text to a terminal and json otherwise.")
	return &format
}

// NewLoggerAt is NewLogger with a format, and with a level that can be changed later.
func NewLoggerAt(w io.Writer, level LogLevel, format LogFormat) (*zap.Logger, zap.AtomicLevel) {
	min := zap.NewAtomicLevelAt(level.Zap())
	return newLogger(w, min, format), min
}

// NewLogger returns a logger that writes to w, as text if w is a terminal, otherwise as JSON.
// Nothing is sampled, since missing lines mislead: whatever could flood the log is limited where it
// is logged.
func NewLogger(w io.Writer, level LogLevel) *zap.Logger {
	return newLogger(w, level.Zap(), LogAuto)
}

// Zap returns the level for zap.
func (l LogLevel) Zap() zapcore.Level {
	level, err := zapcore.ParseLevel(string(l))
	if err != nil {
		return zapcore.InfoLevel
	}
	return level
}

func newLogger(w io.Writer, min zapcore.LevelEnabler, format LogFormat) *zap.Logger {
	cfg := zap.NewProductionEncoderConfig()
	cfg.EncodeTime = zapcore.RFC3339NanoTimeEncoder
	cfg.EncodeDuration = zapcore.StringDurationEncoder
	encoder := zapcore.NewJSONEncoder(cfg)
	if format == LogText || (format != LogJSON && IsTerminal(w)) {
		encoder = newTextEncoder(cfg)
	}
	log := zap.New(zapcore.NewCore(encoder, zapcore.Lock(zapcore.AddSync(w)), min))
	if queue, ok := Unescaped(w).(*logQueue); ok {
		queue.reportLossesTo(func(lost int) {
			log.Error("log lines were dropped, because the log could not be written in time", zap.Int("lines", lost))
		})
	}
	return log
}

// IsTerminal reports whether w is a character device. This is close enough, and works the same on
// all systems.
func IsTerminal(w io.Writer) bool {
	w = Unescaped(w)
	if queue, ok := w.(*logQueue); ok {
		w = queue.w
	}
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// textTime is short, since readers of a terminal know the date.
const textTime = "15:04:05.000"

// textEncoder writes lines for people:
//
//	15:04:05.000 INFO  listening  listen=127.0.0.1:8080 name="comet 1"
//
// zap's console encoder prints the fields as JSON at the end of the line. This encoder uses JSON as an
// intermediate step that formats each field, which is still faster than a terminal.
type textEncoder struct{ zapcore.Encoder }

// newTextEncoder returns an encoder whose fields are formatted as cfg says.
func newTextEncoder(cfg zapcore.EncoderConfig) zapcore.Encoder {
	// Without these keys the line has the fields alone.
	cfg.TimeKey, cfg.LevelKey, cfg.MessageKey, cfg.NameKey = "", "", "", ""
	cfg.CallerKey, cfg.FunctionKey, cfg.StacktraceKey = "", "", ""
	return textEncoder{zapcore.NewJSONEncoder(cfg)}
}

// Clone is called for a logger that has fields of its own.
func (e textEncoder) Clone() zapcore.Encoder { return textEncoder{e.Encoder.Clone()} }

func (e textEncoder) EncodeEntry(entry zapcore.Entry, fields []zapcore.Field) (*buffer.Buffer, error) {
	line, err := e.Encoder.EncodeEntry(entry, fields)
	if err != nil {
		return nil, err
	}
	pairs, err := textFields(line.Bytes())
	line.Reset()
	fmt.Fprintf(line, "%s %-5s %s", entry.Time.Format(textTime), entry.Level.CapitalString(), quoteUnprintable(entry.Message))
	for i, pair := range pairs {
		line.AppendString(map[bool]string{true: "  ", false: " "}[i == 0] + pair)
	}
	line.AppendString("\n")
	return line, err
}

// textFields turns the members of a JSON object into key=value, in their order.
func textFields(object []byte) (pairs []string, err error) {
	d := json.NewDecoder(bytes.NewReader(object))
	if _, err := d.Token(); err != nil { // the brace
		return nil, err
	}
	for d.More() {
		key, err := d.Token()
		if err != nil {
			return pairs, err
		}
		var value json.RawMessage
		if err := d.Decode(&value); err != nil {
			return pairs, err
		}
		text := string(value)
		if value[0] == '"' {
			if err := json.Unmarshal(value, &text); err != nil {
				return pairs, err
			}
			text = quoteText(text)
		}
		pairs = append(pairs, fmt.Sprint(key, "=", text))
	}
	return pairs, nil
}

// quoteText quotes text that would not read as one word.
func quoteText(text string) string {
	odd := func(r rune) bool { return !unicode.IsPrint(r) || r == ' ' || r == '"' || r == '=' }
	if text == "" || strings.ContainsFunc(text, odd) {
		return strconv.Quote(text)
	}
	return text
}

// quoteUnprintable quotes text that could control the terminal.
func quoteUnprintable(text string) string {
	if strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.Quote(text)
	}
	return text
}
