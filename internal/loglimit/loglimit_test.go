package loglimit

import (
	"slices"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// Ten lines a second for 4.5 s, and one an hour later: each is written or counted in a later one.
func TestLog(t *testing.T) {
	for name, c := range map[string]struct {
		limit *Limiter
		want  []int64 // suppressed before each line
	}{
		"the default": {&Limiter{}, []int64{0, 9, 9, 9, 9, 4}},
		"a burst":     {&Limiter{Burst: 3, Every: 1950 * time.Millisecond}, []int64{0, 0, 0, 17, 18, 5}},
	} {
		testenv.Run(t, func(t *testing.T) {
			core, lines := observer.New(zap.InfoLevel)
			log, written := zap.New(core), 0
			for range 45 {
				c.limit.Log(log, zap.DebugLevel, "takes nothing from the limit")
				if c.limit.Log(log, zap.WarnLevel, "refused") {
					written++
				}
				time.Sleep(100*time.Millisecond + time.Microsecond)
			}
			time.Sleep(time.Hour)
			c.limit.Log(log, zap.WarnLevel, "refused")
			var got []int64
			for _, line := range lines.All() {
				n, _ := line.ContextMap()["suppressed"].(int64)
				got = append(got, n)
			}
			if !slices.Equal(got, c.want) || written+1 != len(got) {
				t.Errorf("%s: %v, want %v; %d were called written", name, got, c.want, written)
			}
		})
	}
}
