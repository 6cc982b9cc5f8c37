//go:build e2e

package netns

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// A comet on two networks, one of them a provider's, finds its address on each by the
// network or by the interface.
func TestAddressOnTwoNetworks(t *testing.T) {
	proc.Slow(t)
	network := newNetwork(t)
	namespace, addr := network.node()
	const provider = "100.64.7.9"
	for _, args := range []string{"link add eth1 type veth peer name other", "link set other up", "address add " + provider + "/10 dev eth1", "link set eth1 up"} {
		if err := ip("-n " + namespace + " " + args); err != nil {
			t.Fatal(err)
		}
	}
	c := cloud.New(t)
	for setting, want := range map[string]string{":0": addr, "eth1:0": provider, "100.64.0.0/10:0": provider, network.subnet + ".0/24:0": addr} {
		ports := filepath.Join(t.TempDir(), "ports")
		comet := proc.Start(t, proc.Spec{Name: "comet", Path: "ip", Env: c.Env(), Args: []string{
			"netns", "exec", namespace, proc.Program(t, "comet"), "serve", "--name", "comet", "--listen", setting, "--gossip", setting, "--port-file", ports,
		}})
		for what, got := range comet.Ports(ports) {
			if got != "" && !strings.HasPrefix(got, want+":") {
				t.Errorf("%s %s: %s, want %s", what, setting, got, want)
			}
		}
		comet.Kill()
	}
}
