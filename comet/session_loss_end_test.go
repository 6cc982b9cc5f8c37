package comet

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/halleycomet/halley/comet/internal/duplex"
	"github.com/halleycomet/halley/comet/internal/move"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/movewire"
)

func TestSessionThatMissesAMessageDuringItsMoveStays(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f, _ := startCloud(t, func(c *Config) { c.DrainRate = 1 })
		first, moving := f.session(f.connected()), f.session(f.connected())
		moving.move.Store(new(move.Move))
		offer, _ := moving.describeForMove()
		f.EndMissed([]*Session{first.asPublic(), moving.asPublic()}) // The second has to wait for its turn.
		_, why := moving.endForMove(offer)
		moving.move.Store(nil)
		if why != movewire.Link {
			t.Errorf("the move ends with the reason %q, want %q", why, movewire.Link)
		}
	})
}

func TestDroppedAnswerEndsItsSessionUnlessMessagesMayBeDropped(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		change func(*Config)
		want   string
	}{
		"by default":    {nil, "402::session_unknown"},
		"with dropping": {func(c *Config) { c.FullQueue = FullQueueDrop }, `"successful":true`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				f := start(t, tc.change)
				id := f.connected()
				f.deliver(id, 1, 2*duplex.WriteChunk)
				answers := &f.Server.backlog.answers
				answers.reserve(int(answers.max))
				res := f.request(http.MethodPost, "/cometd", strings.ReplaceAll(connectBody, "%", id))
				answers.free(int(answers.max))
				if n := f.drops(dropTotalBytes); res.status != http.StatusServiceUnavailable || n != 1 {
					t.Fatalf("got the status %d and %v dropped messages, want 503 and 1", res.status, n)
				}
				synctest.Wait()
				mustHold(t, f.post(id, connectBody), tc.want)
			})
		})
	}
}
