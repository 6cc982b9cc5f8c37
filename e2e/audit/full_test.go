//go:build e2e && full

package audit

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

func TestTwentySeeds(t *testing.T) {
	everyVersion := append(slices.Clone(peer.OlderJavaScript), peer.JavaScript())
	for seed := *firstSeed; seed < *firstSeed+20; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			audit(t, seed, everyVersion, faultsFor(45*time.Second))
		})
	}
}

func TestPlainSeeds(t *testing.T) {
	proc.NeedMachine(t)
	for seed := *firstSeed; seed < *firstSeed+6; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { auditPlainChannels(t, seed, 6) })
	}
}
