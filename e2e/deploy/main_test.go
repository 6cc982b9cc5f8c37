//go:build e2e

// Package deploy tests what is in deploy/: the Helm chart, the units for systemd, the alerts and the dashboard. No
// Kubernetes runs here: cluster_linux_test.go starts the chart's pods as processes.
//
//   - Chart: Helm 4 renders it, and its objects are decoded strictly into the types of Kubernetes 1.37. Its pods run
//     with their own commands, variables, user, addresses and a read-only root. Three rolling restarts of all pods
//     change the keys under comet chaos --resume, which misses nothing. A stand-in for the API server shows that an
//     upgrade keeps the keys. Not tested is what only a cluster does (admission, scheduling, budgets, volumes, limits),
//     nor the PodMonitor.
//   - Units: systemd-analyze verifies them, and their commands start and stop. Their sandbox is not tested.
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
