//go:build e2e && full

package audit

import (
	"fmt"
	"testing"
	"time"
)

func TestTwentySeeds(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+20; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			audit(t, seed, 45*time.Second)
		})
	}
}
