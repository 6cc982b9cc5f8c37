package demo

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/store/engine"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Comets are killed until a number is published during a failover. It is caught up on, or missed if resuming is off.
func TestKillWithAndWithoutResuming(t *testing.T) {
	t.Parallel()
	for _, position := range []string{"on", "off"} {
		t.Run(position, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				r := start(t, 3)
				r.until("three are healthy", healthy(3))
				r.press("resume/"+position, http.StatusNoContent)
				r.press("clients?more=8", http.StatusNoContent)
				s := r.allHear(8)
				if s.Resume != (position == "on") {
					t.Errorf("resume is %v", s.Resume)
				}
				missed, caught := 0, 0
				for deadline := time.Now().Add(patience); missed+caught == 0; {
					if time.Now().After(deadline) {
						t.Fatalf("no kill met a number: %+v", s.Fault)
					}
					at := slices.IndexFunc(s.Clients, func(c guest) bool { return c.Comet != s.Speaker })
					dead := s.Clients[max(at, 0)].Comet
					r.press("comets/"+dead+"/kill", http.StatusNoContent)
					s = r.allHear(8)
					for _, k := range s.Fault.Kinds {
						missed, caught = missed+k.Missed, caught+k.Caught
					}
					r.press("comets/"+dead+"/start", http.StatusNoContent)
					r.until("three are healthy again", healthy(3))
				}
				if (s.Resume && missed > 0) || (!s.Resume && caught > 0) {
					t.Errorf("%d missed, %d caught up: %+v", missed, caught, s.Fault)
				}
			})
		})
	}
}

// allHear waits until n clients have a comet, and each has heard a number since.
func (r *running) allHear(n int) *seen {
	r.t.Helper()
	before := r.sees("all have a comet", func(s *seen) bool {
		return len(s.Clients) == n && !slices.ContainsFunc(s.Clients, func(c guest) bool { return c.Comet == "" })
	})
	return r.sees("all hear numbers", func(s *seen) bool {
		for i, c := range s.Clients {
			if c.Comet == "" || c.Got == before.Clients[i].Got {
				return false
			}
		}
		return true
	})
}

// A comet that is cut off writes nothing more to the store, though its client of the store is still running.
func TestCutEndsTheWayToTheStore(t *testing.T) {
	t.Parallel()
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	e, err := engine.New(engine.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	running.Go(func() { e.Run(ctx) })
	connect := func(c *cutter) store.Store {
		s, err := natsStorage{e}.connect(c, nil)
		if err != nil {
			t.Fatal(err)
		}
		running.Go(func() { s.Run(ctx) })
		return s
	}
	c := newCutter()
	dying, other := connect(c), connect(newCutter())
	record := store.Record{Channel: "/chat/demo", Message: []byte(`{}`)}
	last, err := dying.Append(ctx, "before", record)
	if err != nil {
		t.Fatal(err)
	}
	c.resetAll(func() {})
	brief, stop := context.WithTimeout(ctx, 300*time.Millisecond)
	defer stop()
	if _, err := dying.Append(brief, "after", record); err == nil {
		t.Error("an append after the cut was confirmed")
	}
	if span, err := other.Span(ctx); err != nil || span.End != last {
		t.Errorf("the log is %+v, want it to end at %d: %v", span, last, err)
	}
}
