package limit

import (
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

const patience = 5 * time.Second

func reserve(c *Claim, size int64) bool { return c.Reserve(size, patience, func() {}) }

func wantUsed(t *testing.T, total *Room, want int64) {
	t.Helper()
	if got := total.Used(); got != want {
		t.Errorf("%d bytes are used, want %d", got, want)
	}
}

func TestEachWayHasItsCeiling(t *testing.T) {
	t.Parallel()
	total := NewRoom(800)
	c := total.NewClaim()
	for c.TakeOptional(1) {
	}
	wantUsed(t, total, 400)
	for c.Take(1) {
	}
	wantUsed(t, total, 700)
	reserve(c, 800)
	c.Overdraw(5)
	wantUsed(t, total, 805)
	c.Shrink(10)
	wantUsed(t, total, 10)
	c.Release()
	c.Release()
	wantUsed(t, total, 0)
}

func TestBodiesThatFillTheTotalHalfReadAllFinish(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		total := NewRoom(800)
		var claims []*Claim
		for c := total.NewClaim(); c.Take(70); c = total.NewClaim() {
			claims = append(claims, c)
		}
		var wg sync.WaitGroup
		for _, c := range claims {
			wg.Go(func() {
				defer c.Release()
				if !reserve(c, 300) {
					t.Error("a body got no room, want each to finish in turn")
				}
				if used := total.Used(); used > 800+300 {
					t.Errorf("%d bytes are used, want at most the total and one body", used)
				}
				time.Sleep(time.Millisecond)
			})
		}
		wg.Wait()
		wantUsed(t, total, 0)
	})
}

func TestNobodyOvertakesAWaiterUntilItGivesUp(t *testing.T) {
	t.Parallel()
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		total, began := NewRoom(800), time.Now()
		reserve(total.NewClaim(), 100)
		var wg sync.WaitGroup
		wg.Go(func() {
			if reserve(total.NewClaim(), 750) {
				t.Error("a claim got 750 bytes, but only 700 are free")
			}
		})
		time.Sleep(time.Second)
		if total.NewClaim().Take(1) {
			t.Error("a piece was taken ahead of a waiter")
		}
		if ok := reserve(total.NewClaim(), 10); !ok || time.Since(began) != patience {
			t.Errorf("the second waiter got %v after %v, want room after %v", ok, time.Since(began), patience)
		}
		wg.Wait()
		wantUsed(t, total, 110)
	})
}

func TestCollectionIsDueOnceAndOnlyWhenCrowded(t *testing.T) {
	t.Parallel()
	total := NewRoom(800)
	c := total.NewClaim()
	c.Take(300)
	c.Release()
	if total.IsCollectionDue() {
		t.Error("a collection is due while the total is empty")
	}
	c.Take(300)
	if first, second := total.IsCollectionDue(), total.IsCollectionDue(); !first || second {
		t.Errorf("got %v and %v, want one collection", first, second)
	}
}
