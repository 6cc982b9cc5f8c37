package main

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestRebalanceCommand(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		comet := func() string {
			return testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				io.WriteString(w, `[{"id":"1","channel":"/meta/connect","successful":false,"error":"402::session_unknown"}]`)
			})).URL
		}
		one, file := comet(), filepath.Join(t.TempDir(), "ports")
		c := start(t, nil, "--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--port-file", file, "--comets", one+","+comet())
		admin := awaitPorts(t, c, file).Admin
		await(t, "both comets are healthy", func() bool {
			_, out, _ := runProgram(t, nil, "status", "--admin", admin)
			return strings.Count(out, " healthy ") == 2
		})
		for _, c := range []struct {
			args      string
			status    int
			out, said string
		}{
			{"rebalance", 0, "rebalancing; repeat the command with --wait to see the result\n", ""},
			{"rebalance --wait", 0, "clients moved: 0; the load is even\n", ""},
			{"rebalance x", 2, "", "unexpected argument"},
			{"drain " + one, 0, "draining; repeat the command with --wait to see when no client is left\n", ""},
			{"rebalance", 1, "", "fewer than two comets accept new sessions"},
		} {
			got, out, said := runProgram(t, nil, append(strings.Fields(c.args), "--admin", admin)...)
			if got != c.status || out != c.out || !strings.Contains(said, c.said) {
				t.Errorf("%s: status %d, printed %q, said %q", c.args, got, out, said)
			}
		}
	})
}

func TestRebalanceSaysWhyItFailed(t *testing.T) {
	t.Parallel()
	for unmovable, want := range []string{"did not poll within drain-time", "1 cannot be moved, because they are routed by client IP"} {
		err := rebalanceResult(io.Discard, &balancer.RebalanceStatus{Ended: time.Now(), Unmovable: unmovable})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestRebalanceReportsDenials(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	if err := rebalanceResult(&out, &balancer.RebalanceStatus{Moved: 9, Denied: 1, Even: true}); err != nil || out.String() != "clients moved: 9, denied: 1; the load is even\n" {
		t.Errorf("%q, %v", &out, err)
	}
	if err := rebalanceResult(&out, &balancer.RebalanceStatus{Moved: 9, Denied: 8, Stopped: true, Even: true}); !strings.Contains(fmt.Sprint(err), "denied: 8; stopped") {
		t.Error(err)
	}
}
