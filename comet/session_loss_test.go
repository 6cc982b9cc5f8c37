package comet

import (
	"testing"
	"testing/synctest"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestTooLargeMessageEndsNoSessionThatWouldGetItAgain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		channel  string
		follower *follower
		wantCuts float64
	}{
		"a durable channel with positions":    {"/durable", new(follower), 0},
		"a durable channel without positions": {"/durable", nil, 1},
		"a plain channel beside positions":    {"/b", new(follower), 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				srv := newServer(t, withIdleStore)
				s := shake(t, srv)
				s.follower = c.follower
				s.endForTooLarge(newOutgoing(c.channel, []byte(`{"channel":"`+c.channel+`","data":1}`), 0).sizeRecord())
				synctest.Wait()
				if got := counter(srv.stats.cuts, string(dropTooLarge)); got != c.wantCuts {
					t.Errorf("%v sessions have ended, want %v", got, c.wantCuts)
				}
			})
		})
	}
}
