package cli

import (
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
)

// Off a terminal, the log is JSON by default.
func TestLogFormats(t *testing.T) {
	for format, isJSON := range map[LogFormat]bool{LogAuto: true, LogJSON: true, LogText: false} {
		var b strings.Builder
		log, _ := NewLoggerAt(&b, LogInfo, format)
		log.Info("up", zap.Int("n", 1))
		if json.Valid([]byte(b.String())) != isJSON {
			t.Errorf("%s: %s", format, b.String())
		}
	}
}

func TestTextLines(t *testing.T) {
	var b strings.Builder
	log, _ := NewLoggerAt(&b, LogDebug, LogText)
	log.With(zap.String("comet", "a")).With(zap.Int("n", 7)).Warn("it has gone",
		zap.Error(errors.New("dial: no route")), zap.Duration("after", 1500*time.Millisecond), zap.Strings("left", []string{"b", "c d"}),
		zap.String("empty", ""), zap.String("pair", "a=b"), zap.String("said", `a"b`), zap.String("ctrl", "\x1b[2Jä"), zap.String("url", "http://ä.example/cometd"), zap.Bool("known", true))
	log.Named("part").Info("no fields")
	log.Debug("a\nb\x1b")
	want := `^\d\d:\d\d:\d\d\.\d\d\d WARN  it has gone  comet=a n=7 error="dial: no route" after=1\.5s left=\["b","c d"\] ` +
		`empty="" pair="a=b" said="a\\"b" ctrl="\\x1b\[2Jä" url=http://ä\.example/cometd known=true
\d\d:\d\d:\d\d\.\d\d\d INFO  no fields
\d\d:\d\d:\d\d\.\d\d\d DEBUG "a\\nb\\x1b"
$`
	if !regexp.MustCompile(want).MatchString(b.String()) {
		t.Errorf("wrote\n%s", b.String())
	}
}

// Loggers that share fields do not write into each other's lines.
func TestTextLinesOfLoggersWithFields(t *testing.T) {
	var b strings.Builder
	log, _ := NewLoggerAt(&b, LogInfo, LogText)
	parent := log.With(zap.String("a", "1"))
	parent.With(zap.String("b", "2")).Info("child")
	parent.Info("parent")
	if lines := strings.Split(b.String(), "\n"); !strings.HasSuffix(lines[0], "child  a=1 b=2") || !strings.HasSuffix(lines[1], "parent  a=1") {
		t.Errorf("wrote\n%s", b.String())
	}
}
