//go:build e2e

package docs

import (
	"os/exec"
	"path"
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

func TestFailedStepFailsTheSearch(t *testing.T) {
	got := runSearchScript(t, t.TempDir(), `source .ci/lib/report.sh; logs=$tools
		eval "real_$(declare -f run_stage)"
		run_stage() { real_run_stage "$@"; SECONDS=$((SECONDS + 31)); }
		search_steps() { printf '%s\n' 'fuzz ./bayeux FuzzParse' passing; }
		search_passing() { :; }
		build_fuzzer() { printf '#!/bin/sh\nexit 1\n' >"$logs/fuzz.test" && chmod +x "$logs/fuzz.test"; }
		search 1 >/dev/null; report; echo "status $?"`)
	for _, want := range []string{"FAILED: fuzz ./bayeux FuzzParse", "FAIL\t./bayeux", "status 1"} {
		if !slices.Contains(got, want) {
			t.Errorf("got the report %q, want the line %q", got, want)
		}
	}
}

// A step would still pass if its test had another name, or skipped itself for want of a variable.
func TestSearchStepsRunTheirTests(t *testing.T) {
	steps := runSearchScript(t, t.TempDir(), "search_steps")
	if !slices.Contains(steps, "fuzz ./bayeux FuzzParse") {
		t.Errorf("got the steps %q, want one for FuzzParse", steps)
	}
	for _, c := range []struct{ step, file, test, thorough, simulations, flag string }{
		{"kills", "e2e/moves/random_test.go", "TestKilledAtAnyMoment", "on", "", "-seed"},
		{"cuts", "e2e/resume/stream_test.go", "TestCutAtRandomPoints", "", "", "-seed"},
		{"schedules", "balancer/fault_schedule_test.go", "TestSeededSchedulesOfSimultaneousFaults", "", "on", "-schedules"},
		{"race_e2e ./e2e/moves", "e2e/moves/sessions_test.go", "TestSessionsContinue", "on", "", "-race"},
		{"race_simulations ./balancer", "balancer/admission_schedule_test.go", "TestAdmissionOfCrowds", "", "on", "-race"},
		{"faults 1", "internal/test/simcloud/movefaults_test.go", "TestKillDuringAMove", "on", "on", "-count=1"},
	} {
		submatch(t, c.file, `(?m)^func (`+c.test+`)\(`)
		record := runSearchScript(t, t.TempDir(), `require= HALLEY_TEST_THOROUGH= HALLEY_TEST_SIMULATIONS=
			go() { echo "$HALLEY_TEST_THOROUGH,$HALLEY_TEST_SIMULATIONS,$*"; }; search_`+c.step)[0]
		arguments, hasVariables := strings.CutPrefix(record, c.thorough+","+c.simulations+",")
		call := goTest{args: strings.Fields(arguments)}
		runsTest := call.hasPackage(path.Dir(c.file)) && call.selects(c.test) && slices.Contains(call.args, c.flag)
		if !slices.Contains(steps, c.step) || !hasVariables || !runsTest {
			t.Errorf("got the call %q, want a listed step with %+v", record, c)
		}
	}
}
