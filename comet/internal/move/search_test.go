package move

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/web/movewire"
	"github.com/halleycomet/halley/internal/web/sticky"
)

func TestResultOfASearch(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		before func(*fakeCloud)
		want   movewire.Result
	}{
		"another comet serves it": {func(*fakeCloud) {}, movewire.Result{Comet: "old"}},
		"it has ended":            {func(cloud *fakeCloud) { cloud.old.session.Store(nil) }, movewire.Result{Failed: movewire.Ended}},
		"it has moved": {func(cloud *fakeCloud) {
			cloud.old.release()
			cloud.next.claim()
		}, movewire.Result{Comet: "new"}},
		"it is released, but this comet is full": {func(cloud *fakeCloud) {
			cloud.third.isFull.Store(true)
			cloud.old.release()
		}, movewire.Result{Released: true, ReleasedBy: "old"}},
		"nobody answers": {func(cloud *fakeCloud) {
			cloud.onSend = func(m *message) bool { return m.Kind == kindClaim }
		}, movewire.Result{Failed: movewire.Link, Later: true, Silent: []sticky.Tag{"new", "old"}}},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, cloud *fakeCloud) {
				c.before(cloud)
				got := cloud.third.Find(sessionID, false)
				slices.Sort(got.Silent)
				if !reflect.DeepEqual(got, c.want) {
					t.Errorf("got %+v, want %+v", got, c.want)
				}
			})
		})
	}
}

// A balancer that has found no other comet sends the request back.
func TestClaimAtTheOldCometTakesTheSessionBack(t *testing.T) {
	run(t, func(t *testing.T, cloud *fakeCloud) {
		cloud.old.release()
		if result := cloud.old.claim(); result.Comet != "old" || cloud.servedAt() != "old" {
			t.Errorf("got %+v, want the session served at old", result)
		}
	})
}

func TestCometThatLeavesWaitsForAMoveThatIsPastItsCut(t *testing.T) {
	run(t, func(t *testing.T, cloud *fakeCloud) {
		isCut := make(chan struct{}, 2)
		cloud.latency = func() time.Duration { return 50 * time.Millisecond }
		cloud.onSend = func(m *message) bool {
			if m.Kind == kindCut {
				isCut <- struct{}{}
			}
			return true
		}
		mv := cloud.old.release()
		go cloud.next.claim()
		<-isCut
		cloud.third.Leave(t.Context())
		if !mv.HasEnded() {
			t.Error("the comet may leave while the move needs its links")
		}
		if why, mayPass := cloud.old.ObstacleInLinks(); why != movewire.Link || !mayPass {
			t.Errorf("got the obstacle %q until the comet has gone, want a link", why)
		}
	})
}
