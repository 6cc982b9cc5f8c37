package discovery

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/test/dnstest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// finding is a finder that runs until the test ends. Its settings may change.
type finding struct {
	*Finder
	t      *testing.T
	listed atomic.Pointer[[]Entry]
	told   atomic.Int32 // calls of Changed
}

// find runs one in a synctest bubble, and waits until it has nothing more to do.
func find(t *testing.T, d Resolver, listed ...string) *finding {
	t.Helper()
	f := &finding{t: t}
	f.lists(listed...)
	var err error
	f.Finder, err = New(Config{
		Entries:  func() []Entry { return *f.listed.Load() },
		Resolver: d,
		Pause:    func() time.Duration { return 5 * time.Second },
		Changed:  func() { f.told.Add(1) },
		Log:      zap.NewNop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { defer close(ended); f.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-ended })
	synctest.Wait()
	return f
}

// lists makes the texts the entries of the settings.
func (f *finding) lists(texts ...string) {
	f.t.Helper()
	entries, err := Parse(texts)
	if err != nil {
		f.t.Fatal(err)
	}
	f.listed.Store(&entries)
}

// series is how many names and results are counted.
func (f *finding) series() int {
	ch := make(chan prometheus.Metric, 100)
	f.Collect(ch)
	return len(ch)
}

// The option backup applies to every comet of a DNS name, on top of the priorities of SRV records.
func TestNamesOfBackups(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		d := dnstest.NewTable(
			map[string][]string{"plain": {"10.0.0.1"}, "x.": {"10.0.0.2"}, "y.": {"10.0.0.3"}},
			map[string][]*net.SRV{"_c._tcp.z": {{Target: "x.", Port: 80, Priority: 1}, {Target: "y.", Port: 80, Priority: 2}}},
		)
		f := find(t, d, "dns://plain backup", "srv://_c._tcp.z backup", "http://10.0.0.9")
		want := map[string]uint32{
			"10.0.0.1:80": backupTier, "10.0.0.2:80": backupTier, "10.0.0.3:80": backupTier + 1, "10.0.0.9:80": 0,
		}
		all, complete := f.List()
		if len(all) != len(want) || !complete {
			t.Errorf("%d comets, complete %v", len(all), complete)
		}
		for _, l := range all {
			if tier, listed := want[l.Addr]; !listed || l.Tier != tier {
				t.Errorf("%s: tier %d, want %d", l.Addr, l.Tier, tier)
			}
		}
	})
}

// A name that is no longer listed disappears from the metrics, and a late answer for it is ignored.
func TestNameIsForgotten(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		f := find(t, dnstest.NewTable(map[string][]string{"a": {"10.0.0.1"}, "b": {"10.0.0.2"}}, nil), "dns://a", "dns://b")
		var gone lookup
		var was *watchedName
		f.mu.Lock()
		for l, at := range f.names {
			if l.name == "a" {
				gone, was = l, at
			}
		}
		f.mu.Unlock()
		if f.series() != 2 || was == nil {
			t.Fatalf("%d series for two names", f.series())
		}
		f.lists("dns://b")
		f.Refresh()
		synctest.Wait()
		told := f.told.Load()
		f.applyLookup(gone, was, []Comet{{Weight: 1}}, nil)
		if f.series() != 1 || f.told.Load() != told {
			t.Errorf("%d series for one name; told of a change: %d", f.series(), f.told.Load()-told)
		}
	})
}

func TestFailedQueryKeepsTheKnownComets(t *testing.T) {
	t.Parallel()
	for _, entry := range []string{"dns://a.example:80", "srv://_cometd._tcp.example"} {
		t.Run(entry, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				server, resolver := dnstest.InMemory(t, "a.example. 0 A 127.0.0.1", "a.example. 0 AAAA ::1", "_cometd._tcp.example. 0 SRV 0 1 80 a.example.")
				server.Fail("AAAA", 0)
				f := find(t, resolver, entry)
				mustKeep := func(when string, want int) {
					t.Helper()
					time.Sleep(16 * time.Second)
					if got, _ := f.List(); len(got) != want {
						t.Fatalf("%s: got %v, want %d comets", when, got, want)
					}
				}
				mustKeep("with a query that has always failed", 1)
				server.Recover()
				mustKeep("without a failure", 2)
				server.Fail("AAAA", 0)
				mustKeep("with a query that fails again", 2)
			})
		})
	}
}
