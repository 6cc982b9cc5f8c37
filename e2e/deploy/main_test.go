//go:build e2e

// Package deploy tests what is in deploy/: the Helm chart, the units for systemd, the alerts and the dashboard.
//
//   - Chart, its objects: Helm 3 and 4 install, upgrade and roll it back in a real control plane without nodes, also
//     from and to the last release's chart (kube_upgrade_test.go). Not tested are evictions and the PodMonitor.
//   - Chart, on real pods: a node in private namespaces runs an install, an upgrade from the last release, rollouts and
//     the balancer alone (pods_linux_test.go). It is one node, so nothing crosses between machines.
//   - Chart, its pods without Kubernetes: they run as processes with their own commands, variables, user, addresses and a read-only root
//     (cluster_linux_test.go). Three rolling restarts change the keys under comet chaos --resume, which misses nothing.
//   - Units: systemd-analyze verifies them, and their commands start, stop and fail with the test's NOTIFY_SOCKET.
//     Package machines runs them under a real systemd.
//   - Alerts: promtool makes each fire and stop. That does not show whether the thresholds suit a load.
//   - Dashboard: each query returns data from a Prometheus that scrapes those pods. How Grafana draws it is not tested.
package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const folder = "../../deploy/"

func TestMain(m *testing.M) {
	testenv.SideBySide()
	proc.Main(m)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// run returns all that a command has printed, and fails the test if the command fails.
func run(t *testing.T, command ...string) string {
	t.Helper()
	out, err := exec.Command(command[0], command[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", command, err, out)
	}
	return string(out)
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

func write(t *testing.T, dir, name, text string) (path string) {
	t.Helper()
	path = filepath.Join(dir, name)
	must(t, os.WriteFile(path, []byte(text), 0o644))
	return path
}
