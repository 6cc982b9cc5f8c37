//go:build e2e

package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// goTest is one call of go test by a stage.
type goTest struct {
	thorough, tls, simulations string // the variables
	args                       []string
}

// hasPackage accepts a folder of the repository, and finds it also as an import path.
func (g goTest) hasPackage(folder string) bool {
	return slices.ContainsFunc(g.args, func(arg string) bool { return arg == "./"+folder || strings.HasSuffix(arg, "/halley/"+folder) })
}

// selects reports whether the call would run a test, by its flags -run and -skip.
func (g goTest) selects(test string) bool {
	matches := func(flag string, byDefault bool) bool {
		if i := slices.Index(g.args, flag); i >= 0 {
			return regexp.MustCompile(g.args[i+1]).MatchString(test)
		}
		return byDefault
	}
	return matches("-run", true) && !matches("-skip", false)
}

// recordStages runs stages of .ci/run with a go command that only records its tests.
func recordStages(t *testing.T, stages ...string) (calls []goTest) {
	testenv.NeedLinux(t, testenv.Epoll)
	goTool, err := exec.LookPath("go")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	recorder := `#!/bin/sh
[ "$1" = test ] || exec "` + goTool + `" "$@"
echo "recorded $HALLEY_TEST_THOROUGH,$HALLEY_TEST_TLS,$HALLEY_TEST_SIMULATIONS,$*"
`
	if err := os.WriteFile(filepath.Join(dir, "go"), []byte(recorder), 0o700); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), filepath.Join(root, ".ci/run"), stages...)
	cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "HALLEY_TEST_THOROUGH=", "HALLEY_TEST_TLS=", "HALLEY_TEST_SIMULATIONS=")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for line := range strings.Lines(string(out)) {
		if record, ok := strings.CutPrefix(line, "recorded "); ok {
			fields := strings.SplitN(record, ",", 4)
			calls = append(calls, goTest{fields[0], fields[1], fields[2], strings.Fields(fields[3])})
		}
	}
	return calls
}

// The stages tls and race run the balancer's tests with the fast path. Without their variables they would still pass, in virtual time.
func TestStagesUseRealSockets(t *testing.T) {
	var got []string
	for _, call := range recordStages(t, "sockets", "tls", "race") {
		if call.hasPackage("balancer") {
			got = append(got, call.thorough+","+call.tls)
		}
	}
	if want := []string{"on,on", "on,"}; !slices.Equal(got, want) {
		t.Errorf("the balancer is tested with HALLEY_TEST_THOROUGH and HALLEY_TEST_TLS as in %q, want %q", got, want)
	}
}

// Other stages skip these tests, so nothing would fail if their own stage lost them.
func TestSkippedTestsRunOnceBeforeALanding(t *testing.T) {
	stages := strings.Fields(submatch(t, ".ci/run", `(?m)^before_landing=\(([^)]+)\)`))
	if !slices.Contains(stages, "simulations") || !slices.Contains(stages, "e2e") {
		t.Errorf("got the stages %v, want simulations and e2e among them", stages)
	}
	calls := recordStages(t, "simulations", "e2e")
	for _, c := range []struct{ folder, test, simulations string }{
		{"balancer", "TestAdmissionOfCrowds", "on"},
		{"internal/test/simcloud", "TestRandomFaults", "on"},
		{"e2e/moves", "TestSessionsContinue", ""},
		{"e2e/moves", "TestEveryClient", ""},
	} {
		runs := 0
		for _, call := range calls {
			if call.hasPackage(c.folder) && call.selects(c.test) && call.simulations == c.simulations {
				runs++
			}
		}
		if runs != 1 {
			t.Errorf("%s of %s runs %d times, want once; the calls are %+v", c.test, c.folder, runs, calls)
		}
	}
}

// The test of the seeded sites skips itself without the flag -sites, so its stage would still pass if it lost that flag. It
// also checks its ceilings only for one range of seeds, so the stage must run exactly that range.
func TestSeededSitesRunBeforeARelease(t *testing.T) {
	stages := strings.Fields(submatch(t, ".ci/run", `(?ms)^before_release=\(([^)]+)\)`))
	if !slices.Contains(stages, "yardstick") {
		t.Errorf("got the stages %v, want yardstick among them", stages)
	}
	test := submatch(t, "balancer/internal/yardstick/seeded_test.go", `(?m)^func (Test\w+)`)
	sites := submatch(t, "balancer/internal/yardstick/seeded_test.go", `(?m)^const stageSites = (\d+)`)
	calls := recordStages(t, "yardstick")
	if len(calls) != 1 {
		t.Fatalf("got the calls %v, want one", calls)
	}
	args := strings.Join(calls[0].args, " ") + " "
	runsRangeOfCeilings := strings.Contains(args, "-sites "+sites+" ") && !strings.Contains(args, "-first")
	if !calls[0].selects(test) || !runsRangeOfCeilings {
		t.Errorf("got the call %v, want one that runs %s with -sites %s, and without -first", calls[0], test, sites)
	}
}
