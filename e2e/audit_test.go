//go:build e2e

package e2e

import (
	"context"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/crowd/chaos"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// fault is what a test does to a cloud under load.
type fault func()

func (f fault) String() string { return "a fault" }

func (f fault) Do(_ context.Context, begun func(string)) error {
	begun(f.String())
	f()
	return nil
}

// audit has n clients use a cloud, over both transports and with the pauses of CometD's JavaScript client, while a fault
// happens. It returns what they went through. Nobody may stay away, and no message may come twice or out of order, or be
// refused and come all the same; before the fault nothing may be missed.
func audit(t *testing.T, url string, n int, does func()) *chaos.Report {
	t.Helper()
	cfg := chaos.DefaultConfig()
	cfg.Arrivals = 0 // the tests count sessions and refusals at the servers
	// Placing by load ignores the transport. With fewer clients, one of three comets may get none of one transport.
	const fewest = 40
	cfg.URL, cfg.Clients, cfg.Rooms, cfg.Publishers, cfg.Rate = url, max(testenv.Clients(n), fewest), 4, 4, 80
	cfg.Settle, cfg.Grace = 500*time.Millisecond, testenv.Bound(20*time.Second)
	// The publishing ends when the fault is over, and the clients have been back for a while.
	ctx, end := context.WithCancel(t.Context())
	defer end()
	cfg.Duration = 2 * time.Minute
	cfg.Plan = []chaos.Planned{{At: time.Second, Act: fault(func() {
		defer func() { time.AfterFunc(3*time.Second, end) }()
		does()
	})}}
	cfg.Log = func(line string) { t.Log(line) }
	r, err := chaos.Run(ctx, cfg)
	if err != nil {
		t.Fatal(err)
	}
	if r.Connected != cfg.Clients || len(r.Faults) != 1 {
		t.Fatalf("%d of %d clients, %d faults", r.Connected, cfg.Clients, len(r.Faults))
	}
	if o := r.Total; o.Away != 0 || o.Doubled != 0 || r.OvertakenInSession != 0 || r.Contradicted != 0 || r.Stray != 0 || r.Before.Missed != 0 {
		t.Errorf("away %d, doubled %d, overtaken %d, refused yet delivered %d, stray %d, missed before the fault %d; %v",
			o.Away, o.Doubled, r.OvertakenInSession, r.Contradicted, r.Stray, r.Before.Missed, r.Troubles)
	}
	for _, g := range r.Total.Groups {
		t.Logf("%s: %d of %d clients were away, half of them for %.0f ms, at most for %.0f ms; %d messages missed",
			g.Transport, g.Hit, g.Clients, g.Back.P50, g.Back.Max, g.Missed)
	}
	return r
}

// wantOnlyTheMove wants clients of each transport to have moved, and to have missed no more than was published meanwhile.
func wantOnlyTheMove(t *testing.T, r *chaos.Report) {
	t.Helper()
	each := r.Rate / float64(r.Rooms) // messages a second for each client
	for _, g := range r.Total.Groups {
		if g.Hit == 0 {
			t.Errorf("%s: no client moved", g.Transport)
		}
		// At either end of the time away one may have been on its way, on a busy machine some more.
		away := g.Back.Max/1000 + testenv.Bound(50*time.Millisecond).Seconds()
		if most := float64(g.Back.Count) * (away*each + 2); float64(g.Missed) > most {
			t.Errorf("%s: %d messages missed, want %.0f at most", g.Transport, g.Missed, most)
		}
	}
}
