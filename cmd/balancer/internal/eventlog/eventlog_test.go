package eventlog

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

func TestLines(t *testing.T) {
	lines := New(3)
	if len(lines.List()) != 0 {
		t.Error("there is something before anything was logged")
	}
	log := zap.New(lines.Core()).With(zap.String("program", "x"))
	for _, word := range []string{"one", "two", "three", "four"} {
		log.Info(word, zap.Int("n", len(word)))
	}
	log.Debug("too much")
	log.Named("gossip").Warn("also too much")
	log.Named("gossip").Error("not too much", zap.Error(errEnd), zap.Duration("after", 1_234_567_890))
	var said []string
	for _, l := range lines.List() {
		said = append(said, l.Level+" "+l.Message)
	}
	if got := strings.Join(said, ", "); got != "error not too much, info four, info three" {
		t.Error(got)
	}
	text, err := json.Marshal(lines.List()[0].Fields)
	if err != nil || string(text) != `{"after":"1.235s","error":"the end","program":"x"}` {
		t.Errorf("%s, %v", text, err)
	}
}

type end struct{}

func (end) Error() string { return "the end" }

var errEnd = end{}

func TestNoLines(t *testing.T) {
	var lines Lines
	if err := lines.Core().Write(zapcore.Entry{}, nil); err != nil || len(lines.List()) != 0 {
		t.Error(err, lines.List())
	}
}

// Derived loggers keep their own fields, and a line has the time of its entry.
func TestLinesOfSeveralLoggers(t *testing.T) {
	lines := New(2)
	// Appended to one by one, a slice has room for one more, which the two must not share.
	log := zap.New(lines.Core()).With(zap.Int("one", 1)).With(zap.Int("two", 2)).With(zap.Int("three", 3))
	a, b := log.With(zap.String("comet", "a")), log.With(zap.String("comet", "b"))
	before := time.Now()
	a.Info("x", zap.Int("n", 1))
	b.Info("x")
	for i, want := range []string{`{"comet":"b","one":1,"three":3,"two":2}`, `{"comet":"a","n":1,"one":1,"three":3,"two":2}`} {
		line := lines.List()[i]
		text, err := json.Marshal(line.Fields)
		if err != nil || string(text) != want {
			t.Errorf("%s, %v, want %s", text, err, want)
		}
		if line.Time.Before(before) || line.Time.After(time.Now()) {
			t.Errorf("at %v, want %v or a little later", line.Time, before)
		}
	}
}

func TestLinesHaveNoPasswords(t *testing.T) {
	t.Parallel()
	const url = "http://kim:sesame@a"
	lines := New(1)
	zap.New(lines.Core()).Error("wrong", zap.Error(errors.New(url)), zap.Strings("mistakes", []string{url}))
	if got := fmt.Sprint(lines.List()[0].Fields); strings.Count(got, "http://kim:xxxxx@a") != 2 {
		t.Error(got)
	}
}
