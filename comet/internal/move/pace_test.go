package move

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func fillPace(p *Pace) (places []*place) {
	for p.HasRoom() {
		places = append(places, p.begin())
	}
	return places
}

func TestPaceFollowsTheMoves(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		p := NewPace()
		places := fillPace(p)
		for _, round := range []struct {
			name     string
			takes    time.Duration
			end      func(*place)
			wantNext int
		}{
			{"slow moves change nothing", 2500 * time.Millisecond, (*place).end, 16},
			{"prompt moves allow more", time.Second, (*place).end, 32},
			{"failures of one round count once", time.Second, (*place).fail, 16},
			{"moves that hang give way", 4 * time.Second, func(*place) {}, 8},
			{"a few are always allowed", time.Second, (*place).fail, 8},
		} {
			time.Sleep(round.takes)
			var next []*place
			for _, pl := range places {
				round.end(pl)
				next = append(next, fillPace(p)...)
			}
			places = next
			if len(places) != round.wantNext {
				t.Fatalf("%s: %d moves follow, want %d", round.name, len(places), round.wantNext)
			}
		}
	})
}

func TestPaceGrowsOnlyInUseAndUpToItsLimit(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		p := NewPace()
		for range 1000 {
			p.begin().end()
		}
		places := fillPace(p)
		if len(places) != firstLimit {
			t.Fatalf("after single moves, %d may begin, want %d", len(places), firstLimit)
		}
		for range 1000 {
			places[0].end()
			places = append(places[1:], fillPace(p)...)
		}
		if len(places) != maxLimit {
			t.Errorf("%d moves are under way, want %d", len(places), maxLimit)
		}
	})
}
