package journal

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestGateRunsOneSearchOfEachOwner(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		g, end := newGate(), make(chan struct{})
		var begun atomic.Int64
		for owner := range gateWidth + 1 {
			for g.Admit(owner) {
				go func() {
					defer g.Release(owner)
					_ = g.Run(t.Context(), owner, func() error { begun.Add(1); <-end; return nil })
				}()
			}
			synctest.Wait()
			if want := int64(min(owner+1, gateWidth)); begun.Load() != want {
				t.Errorf("%d searches of %d owners run, want %d", begun.Load(), owner+1, want)
			}
		}
		close(end)
		synctest.Wait()
		if begun.Load() != (gateWidth+1)*MaxSearches || len(g.byOwner) > 0 {
			t.Errorf("%d searches have run, and %d owners are left", begun.Load(), len(g.byOwner))
		}
	})
}
