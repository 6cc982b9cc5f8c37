//go:build e2e && bounds && full

package answers

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// Clients begin among three comets, all of one address. Each keeps its first session, and hears what it has subscribed to:
// also Faye's, whose WebSocket is open before it has a session, and whose subscribe nobody repeats.
func TestFirstSubscriptionBound(t *testing.T) {
	const each = 12
	kinds, hosts := openHosts(t, kinds, tlstest.New(t))
	s := &scene{T: t, kinds: kinds, hosts: hosts, cloud: cloud.New(t)}
	comets := s.cloud.Comets(3)
	s.speak(comets[0])
	s.open(nil)
	s.front.Covers(comets...)
	s.began = time.Now()
	s.now()
	for range each {
		s.enter(starts)
	}
	served := s.back(func(*client) time.Duration { return testenv.Bound(5 * time.Second) }, kept)
	for _, c := range served {
		shook := 0
		for _, e := range c.From(s.began) {
			if e.Event == "handshake" {
				shook++
			}
		}
		if shook != 1 {
			t.Errorf("%v: %d handshakes:%s", c, shook, c.story(s.began, s.since))
		}
	}
}
