package move

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func fillPace(p *Pace) (turns []*Turn) {
	for p.HasRoom() {
		turns = append(turns, p.Begin())
	}
	return turns
}

func TestPaceFollowsTheMoves(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		p := NewPace()
		turns := fillPace(p)
		for _, round := range []struct {
			name     string
			takes    time.Duration
			end      func(*Turn)
			wantNext int
		}{
			{"slow moves change nothing", 2500 * time.Millisecond, (*Turn).End, 16},
			{"prompt moves allow more", time.Second, (*Turn).End, 32},
			{"failures of one round count once", time.Second, (*Turn).Fail, 16},
			{"moves that hang give way", 4 * time.Second, func(*Turn) {}, 8},
			{"a few are always allowed", time.Second, (*Turn).Fail, 8},
		} {
			time.Sleep(round.takes)
			var next []*Turn
			for _, turn := range turns {
				round.end(turn)
				next = append(next, fillPace(p)...)
			}
			turns = next
			if len(turns) != round.wantNext {
				t.Fatalf("%s: %d moves follow, want %d", round.name, len(turns), round.wantNext)
			}
		}
	})
}

func TestPaceGrowsOnlyInUseAndUpToItsLimit(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		p := NewPace()
		for range 1000 {
			p.Begin().End()
		}
		turns := fillPace(p)
		if len(turns) != firstLimit {
			t.Fatalf("after single moves, %d may begin, want %d", len(turns), firstLimit)
		}
		for range 1000 {
			turns[0].End()
			turns = append(turns[1:], fillPace(p)...)
		}
		if len(turns) != maxLimit {
			t.Errorf("%d moves are under way, want %d", len(turns), maxLimit)
		}
	})
}
