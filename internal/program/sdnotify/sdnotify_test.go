package sdnotify

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestReport(t *testing.T) {
	t.Parallel()
	type step struct {
		started             bool
		notReady, sendError error
	}
	const ready, stopping = "READY=1\nSTATUS=ready", "STOPPING=1\nSTATUS=leaving"
	up, away := step{started: true}, errors.New("away")
	for name, c := range map[string]struct {
		steps    []step
		signal   bool
		want     []string
		warnings int
	}{
		"start and stop":          {[]step{{}, {}, up, up}, true, []string{"STATUS=starting", ready, stopping}, 0},
		"handed over":             {[]step{up}, false, []string{ready}, 0},
		"signal before the start": {[]step{{}}, true, []string{"STATUS=starting"}, 0},
		"started without peers":   {[]step{{true, away, nil}, up}, false, []string{"READY=1\nSTATUS=not ready: away", "STATUS=ready"}, 0},
		"cut off later":           {[]step{up, {false, away, nil}, up}, false, []string{ready, "STATUS=not ready: away", "STATUS=ready"}, 0},
		"failed sends":            {[]step{{true, nil, away}, {true, nil, away}, up}, false, []string{ready}, 1},
		"lines in a reason":       {[]step{{notReady: errors.New("a\nREADY=1\x00\xff")}}, false, []string{"STATUS=not ready: a READY=1 \ufffd"}, 0},
		"long reason": {
			[]step{{notReady: errors.New(strings.Repeat("é", 5000))}}, false, []string{"STATUS=not ready: " + strings.Repeat("é", 500)}, 0,
		},
	} {
		testenv.Run(t, func(t *testing.T) {
			ctx, signal := context.WithCancel(t.Context())
			defer signal()
			quit := make(chan struct{})
			core, logs := observer.New(zap.WarnLevel)
			var now step
			var got []string
			r := reporter{log: zap.New(core)}
			r.check = func() (bool, error) {
				now, c.steps = c.steps[0], c.steps[1:]
				if len(c.steps) == 0 {
					close(quit)
					if c.signal {
						signal()
					}
				}
				return now.started, now.notReady
			}
			r.send = func(message string) error {
				if now.sendError == nil {
					got = append(got, message)
				}
				return now.sendError
			}
			r.run(ctx, quit)
			if !slices.Equal(got, c.want) || logs.Len() != c.warnings {
				t.Errorf("%s: %q and %d warnings, want %q and %d", name, got, logs.Len(), c.want, c.warnings)
			}
		})
	}
}
