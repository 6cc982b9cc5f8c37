package peer

import (
	"os/exec"
	"testing"
)

// TryConnect tests the client of halley.js against a server. The arguments are those of servers.test.mjs.
func TryConnect(tb testing.TB, args ...string) {
	tb.Helper()
	Need(tb, "node9")
	cmd := exec.CommandContext(tb.Context(), "node", append([]string{"servers.test.mjs"}, args...)...)
	cmd.Dir = dir(tb, "resume")
	if out, err := cmd.CombinedOutput(); err != nil {
		tb.Errorf("%v\n%s", err, out)
	}
}
