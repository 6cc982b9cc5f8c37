package fleet

import (
	"fmt"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/internal/net/discovery"
)

// serverList returns a list of n servers.
func serverList(tb testing.TB, n int) []discovery.Comet {
	tb.Helper()
	list := make([]discovery.Comet, n)
	for i := range list {
		at, err := discovery.ParseURL(fmt.Sprintf("http://10.0.%d.%d:80", i/250, 1+i%250))
		if err != nil {
			tb.Fatal(err)
		}
		list[i] = discovery.Comet{Endpoint: at, Weight: 1}
	}
	return list
}

// checkedFleet returns a fleet that does not run, and whose servers have each passed one check. They have not replied in
// Bayeux, so no search for a server that lets users in ends early.
func checkedFleet(tb testing.TB, list []discovery.Comet) *Fleet {
	tb.Helper()
	settings := &Settings{Fall: 2, Rise: 1, PassiveFailures: 5, MaxEjected: 50}
	f, err := New(Config{
		Settings: func() *Settings { return settings }, Log: zap.NewNop(), OnChange: func() {},
		NewResources: func(_, _ *Comet) Resources { return new(testResources) },
		Counts:       func(string) Counts { return &tally{events: map[string]int{}} },
	})
	if err != nil {
		tb.Fatal(err)
	}
	f.update(func() { f.applyList(list) })
	for _, c := range f.Snapshot().Comets {
		passCheck(f, c)
	}
	if got := f.Snapshot().NumAccepting(); got != len(list) {
		tb.Fatalf("%d servers accept sessions, want %d", got, len(list))
	}
	return f
}

func passCheck(f *Fleet, c *Comet) {
	f.applyCheck(c, checkReport{began: time.Now(), result: healthcheck.OK})
}

func TestIdleCheckLooksAtNoOtherServer(t *testing.T) {
	t.Parallel()
	f := checkedFleet(t, serverList(t, 3))
	f.comets["trap"] = nil // A loop over the fleet would panic here.
	before := f.Snapshot()
	if passCheck(f, before.Comets[0]); f.Snapshot() != before {
		t.Error("a check that changed nothing has published a snapshot")
	}
}

func TestSnapshotsShareTheirRosterUntilTheListChanges(t *testing.T) {
	t.Parallel()
	list := serverList(t, 3)
	f := checkedFleet(t, list)
	before := f.Snapshot()
	f.ReportUnreachable(before.Comets[0], errSilent)
	if s := f.Snapshot(); !s.HasSuspect || before.HasSuspect || &s.Comets[0] != &before.Comets[0] {
		t.Errorf("got %+v after %+v, want the same slice of comets, and a suspect only in the later snapshot", s, before)
	}
	list[1].Name = "renamed"
	f.update(func() { f.applyList(list) })
	if got := f.Snapshot().byLabel["renamed"]; got != before.Comets[1] || before.byLabel["renamed"] != nil {
		t.Errorf("the new name leads to %v, want %s, and only in the later snapshot", got, before.Comets[1].Name)
	}
}

func BenchmarkIdleCheck(b *testing.B) {
	for _, n := range []int{5, 500} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			f := checkedFleet(b, serverList(b, n))
			for i := 0; b.Loop(); i++ {
				passCheck(f, f.Snapshot().Comets[i%n])
			}
		})
	}
}

// BenchmarkNewServers takes a list in, and applies the first check of each server.
func BenchmarkNewServers(b *testing.B) {
	for _, n := range []int{5, 500} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			list := serverList(b, n)
			b.ReportAllocs()
			for b.Loop() {
				checkedFleet(b, list)
			}
		})
	}
}
