package strictdns

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/dnstest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestFailedQueryFailsOnlyANameThatWasComplete(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server, base := dnstest.InMemory(t, "old.example. 0 A 127.0.0.1")
		r := &Resolver{Base: base}
		if _, err := r.LookupNetIP(t.Context(), "ip", "old.example."); err != nil {
			t.Fatal(err)
		}
		if _, err := r.LookupNetIP(t.Context(), "ip", "new.example."); err == nil || HasFailedQuery(err) {
			t.Fatalf("got %v, want an unknown name", err)
		}
		server.SetZone(t, "old.example. 0 A 127.0.0.1", "new.example. 0 A 127.0.0.2")
		server.Fail("AAAA", 0)
		for range 2 {
			if got, err := r.LookupNetIP(t.Context(), "ip", "old.example."); !HasFailedQuery(err) {
				t.Errorf("the name that was complete: got %v (%v), want a failed query", got, err)
			}
			if got, err := r.LookupNetIP(t.Context(), "ip", "new.example."); len(got) != 1 {
				t.Errorf("the other name: got %v (%v), want one address", got, err)
			}
		}
	})
}

func TestPartialAnswerTakesNoLongerThanAPlainLookup(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server, base := dnstest.InMemory(t, "a.example. 0 A 127.0.0.1")
		server.Fail("AAAA", 500*time.Millisecond)
		began := time.Now()
		if _, err := base.LookupIPAddr(t.Context(), "a.example."); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Since(began)+time.Millisecond)
		defer cancel()
		if got, err := (&Resolver{Base: base}).LookupIPAddr(ctx, "a.example."); len(got) != 1 {
			t.Errorf("got %v (%v), want one address", got, err)
		}
	})
}

func TestOnlyUnusedNamesAreForgotten(t *testing.T) {
	t.Parallel()
	var r Resolver
	used, unused := question{name: "used"}, question{name: "unused"}
	complete := func(m *memory) { m.wasComplete = true }
	r.remember(used, complete)
	r.remember(unused, complete)
	for i := range 3 * maxNames {
		if i == maxNames-2 && !r.recall(unused).wasComplete {
			t.Errorf("a name was forgotten after %d others, although there is room for %d", i, maxNames)
		}
		r.remember(question{name: strconv.Itoa(i)}, complete)
		if !r.recall(used).wasComplete {
			t.Fatalf("a name in use was forgotten after %d others", i)
		}
	}
	if r.recall(unused).wasComplete {
		t.Error("an unused name is still remembered")
	}
}
