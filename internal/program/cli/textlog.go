package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"unicode"

	"go.uber.org/zap/buffer"
	"go.uber.org/zap/zapcore"
)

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
