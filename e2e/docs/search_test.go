//go:build e2e

package docs

import (
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// runSearchScript runs shell code beside the functions of .ci/run search, and returns the lines that it prints.
// No step is run, and each seems to take 31 seconds.
func runSearchScript(t *testing.T, cache, script string) []string {
	t.Helper()
	testenv.NeedLinux(t, testenv.Epoll)
	const prelude = `set -uo pipefail; tools=$1; source .ci/lib/tests.sh; source .ci/lib/search.sh
		run_stage() { echo "$1"; SECONDS=$((SECONDS + 31)); }
	`
	cmd := exec.CommandContext(t.Context(), "bash", "-c", prelude+script, "bash", cache)
	cmd.Dir = root
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}

func TestSearchGoesOnWhereItStopped(t *testing.T) {
	cache := t.TempDir()
	for _, want := range [][]string{{"a", "b"}, {"c", "a"}, {"b", "c"}} {
		got := runSearchScript(t, cache, `search_steps() { printf '%s\n' a b c; }; search 1`)
		if len(got) < 3 || !slices.Equal(got[:3], append(want, "")) {
			t.Errorf("a search of a minute printed %q, want the steps %q", got, want)
		}
	}
}

// No stage runs the audits' seeds, and go test also passes if it is asked for a seed that the test does not have.
func TestSearchHasEachSeedOfTheAudits(t *testing.T) {
	steps := runSearchScript(t, t.TempDir(), "search_steps")
	for _, test := range []string{"TwentySeeds", "PlainSeeds"} {
		want, _ := strconv.Atoi(submatch(t, "e2e/audit/full_test.go", `(?s)func Test`+test+`\(.*?firstSeed\+(\d+)`))
		isOther := func(step string) bool { return !strings.HasPrefix(step, "audit "+test+" ") }
		if got := slices.DeleteFunc(slices.Clone(steps), isOther); len(got) != want {
			t.Errorf("got the steps %q, want one for each of %d seeds", got, want)
		}
	}
}
