package oort

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// The peer has handshaken and then makes no progress, but the gossip shows that it is only busy.
func TestReadyWaitsLongerForAPeerThatStillGossips(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		c, _ := newTestCloud(t, nil)
		c.joinedLink(urlB, "id-b").gossip = gossipUp
		c.handshakeFrom(t, "s1", extOf(urlB, "id-b"))
		began := time.Now()
		c.WaitReady(t.Context())
		if got, want := time.Since(began), 5*time.Second; got != want {
			t.Errorf("ready after %v, want %v", got, want)
		}
	})
}

// The peer's connection to this comet is held up, so it has not handshaken yet.
func TestReadyWaitsAsLongForAPeerThatOnlyGossips(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		c, _ := newTestCloud(t, func(cfg *Config) { cfg.Static = []string{urlB} })
		c.links[urlB].gossip = gossipUp
		began := time.Now()
		c.WaitReady(t.Context())
		if got, want := time.Since(began), 5*time.Second; got != want {
			t.Errorf("ready after %v, want %v", got, want)
		}
	})
}
