//go:build e2e

package docker

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

func TestMain(m *testing.M) { proc.Main(m) }

// docker runs one command of the client and returns what it printed. A failure is
// the test's, but lets it go on: cleanups call this too.
func docker(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command("docker", args...).CombinedOutput()
	if err != nil {
		t.Errorf("docker %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out))
}
