//go:build e2e && full

package bench

import (
	"runtime"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// TestSmallRuns is TestFigures with few clients for two seconds: it shows that tool, servers
// and table work, and that nothing is lost.
func TestSmallRuns(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("skipped: needs /proc")
	}
	// Processor time is counted in steps of 10 ms. Fewer subscribers, even under the race detector, may cost a
	// server less than one step.
	const subscribers = 200
	tab := &table{columns: columns, scenarios: scenarios(testenv.Clients(200), subscribers, 10*time.Millisecond, 200*time.Millisecond, 2*time.Second)}
	for _, s := range tab.scenarios {
		for _, srv := range s.servers {
			t.Run(s.name+"/"+srv.column, func(t *testing.T) {
				if srv.column != ours.column && srv.column != bare.column && testing.Short() {
					t.Skip("skipped: -short")
				}
				cfg := s.config
				if cfg.Duration > 0 {
					// A cold server may need longer than the warm-up for its first message. A wave waits for it.
					cfg.Waves = 1
				}
				r := measure(t, srv, cfg)
				if !r.Clean() || r.Memory.BeforeBytes == 0 || (r.Delivered == 0 && s.name != "sockets") {
					t.Errorf("%+v", r)
				}
				if m := r.Measured; m != nil && (m.Deliveries == 0 || m.Latency.P99 <= 0 || m.ServerCPU <= 0) {
					t.Errorf("%+v", m)
				}
				for _, f := range s.figures {
					t.Logf("%s: "+f.format, f.row, f.of(r))
				}
				tab.add(s.name, srv.column, r)
			})
		}
	}
	t.Logf("\n%s", tab)
}
