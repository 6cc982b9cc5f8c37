package engine

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestAbsentNodeCausesAFewWarnings(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		core, lines := observer.New(zap.InfoLevel)
		l := newLogger(zap.New(core), nil, nil)
		for attempt := range 100 {
			l.Errorf("Error trying to connect to route (attempt %v): %v", attempt, errors.New("connection refused"))
			time.Sleep(250 * time.Millisecond)
		}
		l.Errorf("disk on fire")
		var got []string
		for _, line := range lines.All() {
			got = append(got, fmt.Sprint(line.Level, " ", line.ContextMap()["suppressed"]))
		}
		if want := "[warn <nil> warn 39 warn 39 error <nil>]"; fmt.Sprint(got) != want {
			t.Errorf("got the levels and counts %v, want %s", got, want)
		}
	})
}
