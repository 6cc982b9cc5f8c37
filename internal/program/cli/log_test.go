package cli

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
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

func TestLogger(t *testing.T) {
	var b strings.Builder
	log := NewLogger(&b, LogWarn)
	log.Info("quiet")
	for range 300 { // sampling would drop lines after the first hundred
		log.Warn("loud", zap.String("comet", "a"))
	}
	lines := strings.Split(strings.TrimSpace(b.String()), "\n")
	if len(lines) != 300 {
		t.Fatalf("%d lines of 300", len(lines))
	}
	var line struct{ Level, Msg, Comet, Ts string }
	if err := json.Unmarshal([]byte(lines[0]), &line); err != nil || line.Level != "warn" || line.Msg != "loud" || line.Comet != "a" || line.Ts == "" {
		t.Errorf("%s: %+v, %v", lines[0], line, err)
	}
	for level, want := range map[LogLevel]bool{LogDebug: true, LogInfo: false, LogError: false} {
		b.Reset()
		NewLogger(&b, level).Debug("x")
		if (b.Len() > 0) != want {
			t.Errorf("level %s: a debug line logged: %v", level, b.Len() > 0)
		}
	}
}

// /dev/ptmx is a terminal's side and can be opened without one at hand.
func TestLoggerOnATerminal(t *testing.T) {
	tty, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Skipf("skipped: needs a pseudo terminal (%v)", err)
	}
	defer tty.Close()
	if !IsTerminal(tty) {
		t.Error("a terminal was not seen")
	}
	if !IsTerminal(output{w: &logQueue{w: tty}}) {
		t.Error("a terminal was not seen behind the queue of a server's log")
	}
	file, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if IsTerminal(file) || IsTerminal(&strings.Builder{}) {
		t.Error("a file was taken for a terminal")
	}
}
