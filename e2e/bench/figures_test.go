package bench

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"testing"

	"github.com/halleycomet/halley/internal/testenv"
)

// The variables of doc.go.
const (
	roundsVar  = "HALLEY_FIGURES"
	clientsVar = "HALLEY_FIGURES_CLIENTS"
)

// number is a variable's value, or what stands for it.
func number(t *testing.T, variable string, otherwise int) int {
	t.Helper()
	text := os.Getenv(variable)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("%s: %q is no number above 0", variable, text)
	}
	return n
}

// TestFigures measures everything, and takes long.
func TestFigures(t *testing.T) {
	rounds := number(t, roundsVar, 0)
	if rounds == 0 {
		t.Skipf("skipped: %s is not set", roundsVar)
	}
	tab := &table{columns: columns, scenarios: scenarios(number(t, clientsVar, 10_000), 1000, "8s", "3s", "20s")}
	for round := range rounds {
		for _, s := range tab.scenarios {
			for _, srv := range s.servers {
				t.Run(fmt.Sprintf("%d/%s/%s", round+1, s.name, srv.column), func(t *testing.T) {
					tab.add(s.name, srv.column, measure(t, srv, s.args...))
				})
			}
		}
	}
	fmt.Printf("\n%s. Medians of %d rounds (least to most).\n\n%s\n", machine(), rounds, tab)
}

// TestSmallRuns is the same with few clients for two seconds: it shows that tool, servers
// and table work, and that nothing is lost.
func TestSmallRuns(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("skipped: needs /proc")
	}
	// Processor time is counted in steps of 10 ms. Fewer subscribers, even under the race detector, may cost a
	// server less than one step.
	const subscribers = 200
	tab := &table{columns: columns, scenarios: scenarios(testenv.Clients(200), subscribers, "10ms", "200ms", "2s")}
	for _, s := range tab.scenarios {
		for _, srv := range s.servers {
			t.Run(s.name+"/"+srv.column, func(t *testing.T) {
				if srv.column != ours.column && srv.column != bare.column && testing.Short() {
					t.Skip("skipped: -short")
				}
				args := s.args
				if slices.Contains(args, "--warm-up") {
					// A cold server may need longer than the warm-up for its first message. A wave waits for it.
					args = append(slices.Clone(args), "--waves", "1")
				}
				r := measure(t, srv, args...)
				if !r.Clean() || r.Memory.BeforeBytes == 0 || r.Delivered == 0 && s.name != "sockets" {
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
