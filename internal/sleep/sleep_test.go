package sleep

import (
	"context"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestFor(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		for _, step := range []struct {
			d, took time.Duration
			slept   bool
		}{{0, 0, true}, {time.Second, time.Second, true}, {time.Hour, 2 * time.Second, false}, {0, 0, false}} {
			start := time.Now()
			if slept := For(ctx, step.d); slept != step.slept || time.Since(start) != step.took {
				t.Errorf("For(%v) = %t after %v, want %t after %v", step.d, slept, time.Since(start), step.slept, step.took)
			}
		}
	})
}
