package comet

import (
	"testing"
	"testing/synctest"

	"github.com/halleycomet/halley/comet/internal/move"
	"github.com/halleycomet/halley/internal/test/memstore"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A comet of 0.10.0 waits until it has read up to the state's position, and at a quiet site it never reaches a skipped one.
func TestStateOfAMovingSessionNamesNoSkippedPosition(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		log := memstore.New()
		before, err := log.Conn().Span(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		log.Skip()
		f := start(t, func(c *Config) { c.DurableChannels, c.Store = []string{"/d"}, log.Conn() })
		synctest.Wait()
		s := f.session(f.connected())
		s.move.Store(new(move.Move))
		offer, _ := s.describeForMove()
		offer.Store = []string{before.Log, "/d"}
		if state, why := s.endForMove(offer); why != "" || state.Position != before.End {
			t.Errorf("got the state %+v and the reason %q, want the position %d", state, why, before.End)
		}
	})
}
