package comet

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/memstore"
)

func TestHoldTakesNoEchoThatIsTurnedOff(t *testing.T) {
	withHolds(t, func(c *Config) { c.BroadcastToPublisher = false }, func(t *testing.T, s *holdScene) {
		id := s.connected("/a")
		mustHold(t, s.post(id, `[{"channel":"/a","clientId":"%","data":{"n":99}}]`), `"successful":true`)
		s.publish(0, "/a")
		s.decide(true, "/a")
		s.expect(id, "1")
	})
}

func TestRepeatedSubscribeKeepsItsHold(t *testing.T) {
	withHolds(t, nil, func(_ *testing.T, s *holdScene) {
		id := s.connected("/a")
		s.publish(0, "/a")
		s.post(id, `[{"channel":"/meta/subscribe","clientId":"%","subscription":"/a"}]`)
		s.decide(true, "/a")
		s.expect(id, "1")
	})
}

func TestHoldsThatOverflowTheQueueTogetherEndTheirSession(t *testing.T) {
	withHolds(t, func(c *Config) { c.MaxQueueBytes = 64 << 10 }, func(_ *testing.T, s *holdScene) {
		id := s.connected("/a", "/b")
		s.publish(40_000, "/a", "/b")
		s.decide(true, "/a", "/b")
		s.expect(id, "402")
	})
}

func TestHoldKeepsTheInterestWhenTheLastSubscriberLeaves(t *testing.T) {
	withHolds(t, nil, func(t *testing.T, s *holdScene) {
		s.decide(true, "/a")
		subscriber := s.connected("/a")
		s.decisions.Delete("/a")
		s.connected("/a")
		s.post(subscriber, `[{"channel":"/meta/unsubscribe","clientId":"%","subscription":"/a"}]`)
		if got := s.cloud.take(); slices.Contains(got, "interest /a false") {
			t.Errorf("the cloud heard %q, want the interest in /a to stay", got)
		}
	})
}

func TestHoldLeavesDurableMessagesToTheCursor(t *testing.T) {
	durable := func(c *Config) {
		c.DurableChannels = []string{"/d"}
		c.Store = memstore.New().Conn()
	}
	withHolds(t, durable, func(t *testing.T, s *holdScene) {
		time.Sleep(time.Second)
		id := s.connected()
		s.post(id, `[{"channel":"/meta/subscribe","clientId":"%","subscription":"/d","ext":{"replay":{"/d":-1}}}]`)
		s.publish(0, "/d")
		time.Sleep(100 * time.Millisecond)
		s.decide(true, "/d")
		if got := s.post(id, connectBody) + s.post(id, connectBody); strings.Count(got, `"n":1`) != 1 {
			t.Errorf("got %s, want the message once", got)
		}
	})
}
