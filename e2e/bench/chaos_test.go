//go:build e2e && bounds && full

package bench

import (
	"encoding/json"
	"os/exec"
	"strconv"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/chaos"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A client of `comet chaos` that waits takes no more than 10 KB.
func TestBoundChaosClients(t *testing.T) {
	const most = 10_000
	c := cloud.New(t)
	m := c.Comet("comet-1")
	for _, transport := range []crowd.Transport{crowd.WebSocket, crowd.LongPolling} {
		clients := testenv.Clients(3000)
		cmd := exec.CommandContext(t.Context(), proc.Program(t, "comet"), "chaos", "--json", "--transport", string(transport),
			"--clients", strconv.Itoa(clients), "--rooms", "30", "--publishers", "1", "--rate", "10", "--duration", "1s", m.URL())
		out, err := cmd.Output()
		var r chaos.Report
		if err != nil || json.Unmarshal(out, &r) != nil {
			t.Fatalf("%v: %s", err, out)
		}
		size := r.Tool.MemoryPerClient
		t.Logf("%s: %d bytes for each of %d clients", transport, size, r.Connected)
		if r.Connected != clients || (size > most && !testenv.Race) { // whose detector has a memory of its own
			t.Errorf("%s: %d of %d clients, %d bytes each, want %d at most", transport, r.Connected, clients, size, most)
		}
	}
}
