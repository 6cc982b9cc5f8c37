package oort

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestOnlyHalleysCometsAreAwaitedAtACheckpoint(t *testing.T) {
	t.Parallel()
	for isHalley, want := range map[bool]time.Duration{true: DefaultConfig().ConfirmTimeout, false: 0} {
		testenv.Run(t, func(t *testing.T) {
			c, _ := newTestCloud(t, func(cfg *Config) { cfg.ConfirmTimeout = DefaultConfig().ConfirmTimeout })
			c.handshakeFrom(t, "s1", extOf(urlB, "id-b"))
			c.joinedLink(urlB, "id-b").isHalley = isHalley
			c.peers["id-b"].joined = true
			began := time.Now()
			isReached := c.AwaitCheckpoint(t.Context(), 1)
			c.AwaitCheckpoint(t.Context(), 2)
			if took := time.Since(began); isReached || took != want {
				t.Errorf("isHalley=%t: got reached=%t, and two waits of %v in all; want false and %v", isHalley, isReached, took, want)
			}
		})
	}
}
