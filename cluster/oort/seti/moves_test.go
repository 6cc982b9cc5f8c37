package seti_test

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/simcloud"
)

// A subscribe gives up on a silent comet after a second. A move waits for two, and then must not go ahead.
func TestAnnouncementOfAMoveWaitsForALateCometButNotForEver(t *testing.T) {
	t.Parallel()
	for pause, want := range map[time.Duration]bool{1500 * time.Millisecond: true, 3 * time.Second: false} {
		t.Run(pause.String(), func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				k := c.AddComets(2)
				time.Sleep(3 * time.Second)
				k[1].With(k[0].Host).RemotePort(simcloud.BayeuxPort).Freeze()
				defer time.AfterFunc(pause, c.Network.Heal).Stop()
				began := time.Now()
				got := k[0].Seti().AnnounceNow(c.Context())
				if took := time.Since(began); got != want || took < 1500*time.Millisecond || took > 2*time.Second {
					c.Errorf("got %t after %v, want %t after 1.5 to 2 s", got, took, want)
				}
				c.Network.Heal()
			})
		})
	}
}
