package balancer

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// The queue has one place, so the second request is refused unless the first has given its place back.
func TestRequestsLeaveTheQueueAfterAPause(t *testing.T) {
	cfg := DefaultConfig()
	cfg.Limits.Comet.MaxQueue = 1
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newTwoServers(t, cfg)
		for range 2 {
			s.host.Freeze()
			s.untilState(s.loginServer, Down)
			waiting := s.begin("GET /", "")
			s.host.Heal()
			s.expect(waiting, "200 home")
			time.Sleep(5 * time.Second)
		}
	})
}
