package fleet

import (
	"slices"
	"testing"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
)

func TestNotAccepting(t *testing.T) {
	t.Parallel()
	cs := listedOnly(3)
	s := testSnapshot(cs...)
	cs[0].setTier(1)
	mustBe := func(when string, want ...*Comet) {
		t.Helper()
		if got := s.NotAccepting(); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", when, got, want)
		}
	}
	mustBe("with a backup", cs[0])
	cs[1].setState(lifecycle.Down)
	mustBe("with one server down", cs[0], cs[1])
	cs[2].setState(lifecycle.Down)
	mustBe("with only the backup left", cs[1], cs[2])
	cs[0].setState(lifecycle.Down)
	mustBe("with all down", cs...)
}

func TestOutrankedCometsAreFoundInLinearTime(t *testing.T) {
	t.Parallel()
	const comets = 100
	ranked := 0
	testSnapshot(listedOnly(comets)...).outrankedAt(func(c *Comet) (int, uint64) {
		ranked++
		return workSession.rank(c)
	})
	if ranked > 2*comets {
		t.Errorf("%d comets were ranked %d times, want at most twice each", comets, ranked)
	}
}
