//go:build e2e

package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// Only these stages run the balancer's tests with the fast path before a change lands. Without their variables they would
// still pass, in virtual time.
func TestStagesUseRealSockets(t *testing.T) {
	testenv.NeedLinux(t, testenv.Epoll)
	goTool, err := exec.LookPath("go")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	recorder := `#!/bin/sh
[ "$1" = test ] || exec "` + goTool + `" "$@"
case "$* " in *" ./balancer "* | *"/halley/balancer "*) echo "recorded $HALLEY_TEST_THOROUGH,$HALLEY_TEST_TLS" ;; esac
`
	if err := os.WriteFile(filepath.Join(dir, "go"), []byte(recorder), 0o700); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), filepath.Join(root, ".ci/run"), "sockets", "race")
	cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "HALLEY_TEST_THOROUGH=", "HALLEY_TEST_TLS=")
	out, err := cmd.CombinedOutput()
	var got []string
	for line := range strings.Lines(string(out)) {
		if variables, ok := strings.CutPrefix(strings.TrimSpace(line), "recorded "); ok {
			got = append(got, variables)
		}
	}
	if want := []string{"on,on", "on,"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("the balancer is tested with HALLEY_TEST_THOROUGH and HALLEY_TEST_TLS as in %q, want %q: %v\n%s", got, want, err, out)
	}
}
