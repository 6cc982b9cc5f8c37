package move

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/movewire"
)

func TestSessionRestsAfterATakeBackAndGivesUpAfterSeveral(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		var takeBacks TakeBacks
		expect := func(when string, want movewire.Reason, wantPass bool) {
			t.Helper()
			if why, mayPass := takeBacks.Obstacle(); why != want || mayPass != wantPass {
				t.Errorf("%s: got %q and %v, want %q and %v", when, why, mayPass, want, wantPass)
			}
		}
		for range maxTakeBacks - 1 {
			takeBacks = takeBacks.Add(movewire.Link)
			expect("at once", movewire.Link, true)
			time.Sleep(takeBackRest)
			expect("after a rest", "", false)
		}
		takeBacks = takeBacks.Add(movewire.Timeout)
		time.Sleep(takeBackRest)
		expect("after the last", movewire.Timeout, false)
		time.Sleep(takeBackMemory)
		expect("much later", "", false)
		takeBacks = takeBacks.Add(movewire.Link)
		expect("when the count has begun anew", movewire.Link, true)
	})
}
