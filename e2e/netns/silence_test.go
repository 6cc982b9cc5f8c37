//go:build e2e && bounds && full

package netns

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/chaos"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// CometD's JavaScript client listens on the channel of `comet chaos`, through a freeze and through the manual's network fault.
func TestSilenceAgreesWithCometDsClientBound(t *testing.T) {
	network := newNetwork(t)
	manual, err := os.ReadFile("../../docs/reference/tools.md")
	if err != nil {
		t.Fatal(err)
	}
	recipe := string(regexp.MustCompile(`ssh root@SERVER ('.*')`).FindSubmatch(manual)[1])
	for _, fault := range []string{"freeze", "network"} {
		namespace, addr := network.node()
		t.Run(fault, func(t *testing.T) {
			t.Parallel()
			ports := filepath.Join(t.TempDir(), "ports")
			server := proc.Start(t, proc.Spec{Name: "comet", Path: "ip", Args: []string{
				"netns", "exec", namespace, proc.Program(t, "comet"), "--listen", addr + ":8080", "--port-file", ports,
			}})
			command := fmt.Sprintf("kill -STOP %d; sleep 4; kill -CONT %[1]d", server.PID())
			if fault == "network" {
				command = "ip netns exec " + namespace + " sh -c " + recipe
			}
			compareSilences(t, "http://"+server.Ports(ports)["listen"]+"/cometd", command)
		})
	}
}

func compareSilences(t *testing.T, url, fault string) {
	t.Helper()
	const channel = "/witnessed"
	witnesses := map[crowd.Transport]*peer.Client{}
	for _, transport := range []crowd.Transport{crowd.WebSocket, crowd.LongPolling} {
		w := peer.Start(t, peer.Options{Project: peer.JavaScript(), URL: url, Transport: string(transport)})
		w.Subscribe(channel)
		w.Subscribed(proc.Patience, 0, channel)
		witnesses[transport] = w
	}
	out, err := exec.CommandContext(t.Context(), proc.Program(t, "comet"), "chaos", url, "--json", "--channel", channel, "--rooms", "1",
		"--clients", "4", "--rate", "10", "--settle", "500ms", "--duration", "10s", "--at", "1s", fault).Output()
	var report chaos.Report
	if err != nil || json.Unmarshal(out, &report) != nil || len(report.Total.Groups) != len(witnesses) {
		t.Fatalf("comet chaos: %v\n%s", err, out)
	}
	for _, g := range report.Total.Groups {
		got, want := time.Duration(g.Silence.Max)*time.Millisecond, longestGap(witnesses[g.Transport])
		t.Logf("%s: the tool reports %v, and CometD's client saw %v", g.Transport, got, want)
		if want < 3*time.Second || (got-want).Abs() > testenv.Bound(time.Second) {
			t.Errorf("%s: the silence is %v, want about %v, and at least 3 s", g.Transport, got, want)
		}
	}
}

func longestGap(c *peer.Client) time.Duration {
	var last, longest int64
	for _, e := range c.All() {
		if e.Event != "message" {
			continue
		}
		if last > 0 {
			longest = max(longest, e.At-last)
		}
		last = e.At
	}
	return time.Duration(longest) * time.Millisecond
}
