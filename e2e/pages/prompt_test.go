//go:build e2e

package pages

import (
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

var stopCommand = regexp.MustCompile("`([^`]+)` stops everything")

// The other tests give each command a shell of its own. Here a cluster is started and stopped in one shell, as a reader does it.
func TestClusterStartsAndStopsInOneShell(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "zsh")
	// This zsh reads its input as at a stock prompt, but leaves the terminal alone.
	for _, shell := range []string{"bash", "zsh --no-rcs --interactive --no-zle --no-monitor --no-bg-nice"} {
		t.Run(strings.Fields(shell)[0], func(t *testing.T) {
			t.Parallel()
			p := open(t, "try.md", "86")
			stop := stopCommand.FindStringSubmatch(p.text)
			if stop == nil {
				t.Fatal("the page does not say how to stop its processes")
			}
			prompt := p.run(shell)
			t.Cleanup(func() { killJobs(prompt) })
			enter := func(lines string) {
				if err := prompt.Send(p.here(lines)); err != nil {
					t.Fatal(err)
				}
			}
			enter(p.blocks("## Restart a comet")[0])
			p.awaitTwoServers()
			enter(stop[1] + " && wait && exit")
			if status := prompt.Wait(proc.Patience); status != 0 {
				t.Errorf("%s: got status %d, want 0", stop[1], status)
			}
		})
	}
}

// killJobs ends what a failed test has left running in a shell.
func killJobs(shell *proc.Process) {
	if !shell.Ended() {
		_ = exec.Command("pkill", "-KILL", "-P", strconv.Itoa(shell.PID())).Run() // It fails if nothing is left.
	}
}
