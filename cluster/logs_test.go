package cluster

import (
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestLinesKeepTheirLevels(t *testing.T) {
	for line, want := range map[string]struct {
		level zapcore.Level
		text  string
		class lineClass
	}{
		"[DEBUG] memberlist: a\n":     {zapcore.DebugLevel, "a", lineDebug},
		"[INFO] memberlist: b: c\n":   {zapcore.InfoLevel, "b: c", lineInfo},
		"[WARN] memberlist: [d]\n":    {zapcore.WarnLevel, "[d]", lineWarn},
		"[ERR] memberlist: e\n":       {zapcore.ErrorLevel, "e", lineError},
		"[ERROR] memberlist: f\n":     {zapcore.ErrorLevel, "f", lineError},
		"[ERR] Failed to shut down\n": {zapcore.ErrorLevel, "Failed to shut down", lineError},
		"Err: no deadline\n":          {zapcore.ErrorLevel, "Err: no deadline", lineError},
		"plain":                       {zapcore.InfoLevel, "plain", lineInfo},
		"[":                           {zapcore.InfoLevel, "[", lineInfo},
		"":                            {zapcore.InfoLevel, "", lineInfo},
	} {
		level, text := splitLine([]byte(line))
		if class := classifyLine(level, text); level != want.level || text != want.text || class != want.class {
			t.Errorf("%q: %v %q class %d", line, level, text, class)
		}
	}
}

// A flood of one class of lines is limited and counted, and silences no other class.
func TestLogLimit(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		core, seen := observer.New(zapcore.InfoLevel)
		l := newGossipLog(zap.New(core), &counters{})
		for range 100 {
			l.logLimited(lineError, zapcore.ErrorLevel, "flood")
		}
		l.logLimited(lineWarn, zapcore.WarnLevel, "other")
		if seen.Len() != lineBurst+1 || l.counters.unlogged.Load() != 100-lineBurst {
			t.Errorf("%d logged, %d counted as left out", seen.Len(), l.counters.unlogged.Load())
		}
	})
}

// Operations that the node's own shutdown interrupts are not logged as errors.
func TestInterruptionByShutdownIsNoError(t *testing.T) {
	core, seen := observer.New(zapcore.InfoLevel)
	l := &gossipLog{log: zap.New(core), counters: &counters{}}
	for _, line := range []string{
		"[ERR] memberlist: Push/Pull with a/1 failed: dial tcp 127.0.0.1:7946: operation was canceled\n",
		"[ERR] memberlist: Failed to accept: use of closed network connection\n",
		"[ERR] memberlist: Push/Pull with a/1 failed: connection refused\n",
	} {
		if _, err := l.Write([]byte(line)); err != nil {
			t.Fatal(err)
		}
	}
	if seen.Len() != 1 || seen.FilterMessageSnippet("refused").Len() != 1 {
		t.Errorf("logged %v", seen.All())
	}
}

// A leaving node gets no more answers, and does not log the others as suspect for that.
func TestLeavingNodeLogsNoSuspects(t *testing.T) {
	core, seen := observer.New(zapcore.InfoLevel)
	l := &gossipLog{log: zap.New(core), counters: &counters{}}
	line := []byte("[INFO] memberlist: Suspect a/1 has failed, no acks received\n")
	for range 2 {
		if _, err := l.Write(line); err != nil {
			t.Fatal(err)
		}
		l.leaving.Store(true)
	}
	if seen.Len() != 1 {
		t.Errorf("logged %v", seen.All())
	}
}

// An unanswered ping is not logged as an error: the other node may only have paused.
func TestPingWithoutAnswerIsNoError(t *testing.T) {
	core, seen := observer.New(zapcore.InfoLevel)
	l := &gossipLog{log: zap.New(core), counters: &counters{}}
	for _, line := range []string{
		"[ERR] memberlist: Failed fallback TCP ping: timeout 1s: read tcp 127.0.0.1:1->127.0.0.1:2: i/o timeout\n",
		"[ERR] memberlist: Failed fallback TCP ping: EOF\n",
		"[INFO] memberlist: Suspect a/1 has failed, no acks received\n",
	} {
		if _, err := l.Write([]byte(line)); err != nil {
			t.Fatal(err)
		}
	}
	if seen.Len() != 1 || seen.FilterMessageSnippet("Suspect").Len() != 1 {
		t.Errorf("logged %v", seen.All())
	}
}

func TestNothingIsLoggedAfterTheEnd(t *testing.T) {
	core, seen := observer.New(zapcore.DebugLevel)
	l := &gossipLog{log: zap.New(core), counters: &counters{}}
	if _, err := l.Write([]byte("[INFO] memberlist: early\n")); err != nil {
		t.Fatal(err)
	}
	l.closed.Store(true)
	if _, err := l.Write([]byte("[INFO] memberlist: late\n")); err != nil {
		t.Fatal(err)
	}
	if seen.Len() != 1 {
		t.Errorf("logged %v", seen.All())
	}
}
