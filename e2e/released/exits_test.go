//go:build e2e

package released

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// Each command line ends with the status that it had. Words in capitals stand for what the test has prepared:
//
//	COMET, ADMIN   a comet's address, the admin's of a balancer before it
//	TAKEN          an address where another process listens
//	NOBODY         one where nobody does
//	GOOD, BAD      a configuration file, and one with a mistake
//	DIR            an empty directory
//	NONE           no file
//
// A signal at the end is sent when the program is at work. -update writes the statuses; lines are added by hand.
func TestExitStatuses(t *testing.T) {
	t.Parallel()
	const list = "exits.txt"
	s := newSituation(t)
	var lines []string
	for _, line := range read(t, list) {
		was, call, _ := strings.Cut(line, " ")
		now := fmt.Sprint(s.exit(t, call))
		if now != was && !*update {
			complain(t, list, line, "got exit status "+now+", want "+was)
		}
		lines = append(lines, now+" "+call)
	}
	if *update {
		write(t, list, lines)
	}
}

// situation is what the command lines of the list find.
type situation struct {
	comet *cloud.Comet
	words *strings.Replacer
}

func newSituation(t *testing.T) *situation {
	t.Helper()
	c := cloud.New(t)
	comet := c.Comet("comet")
	balancer := c.StaticBalancer("balancer", []string{"http://" + comet.Listen})
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { taken.Close() })
	// The port of a client is taken as well, and nobody answers there.
	client, err := net.Dial("tcp", taken.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return &situation{comet, strings.NewReplacer(
		"COMET", comet.Listen, "ADMIN", balancer.Admin, "TAKEN", taken.Addr().String(), "NOBODY", client.LocalAddr().String(),
		"DIR", t.TempDir(),
		"GOOD", c.File("good.yaml", "name: a\nlisten: 127.0.0.1:0\n"), "BAD", c.File("bad.yaml", "name: a\nlisten: nonsense\n"),
	)}
}

var signals = map[string]syscall.Signal{"SIGTERM": syscall.SIGTERM, "SIGINT": syscall.SIGINT}

// atWork is what a program prints that serves.
var atWork = regexp.MustCompile(`"msg":"listening"|http://127`)

// exit runs a line of the list and returns the status.
func (s *situation) exit(t *testing.T, call string) int {
	t.Helper()
	f := strings.Fields(s.words.Replace(call))
	sig, signalled := signals[f[len(f)-1]]
	if signalled {
		f = f[:len(f)-1]
	}
	before := s.comet.Handshakes()
	output, err := os.Create(filepath.Join(t.TempDir(), "output"))
	if err != nil {
		t.Fatal(err)
	}
	defer output.Close()
	p := start(t, f, output)
	if signalled {
		proc.Until(t, proc.Patience, call+" is at work", func() error {
			text, err := os.ReadFile(output.Name())
			if err != nil || atWork.Match(text) || s.comet.Handshakes() > before {
				return err
			}
			return fmt.Errorf("it says %q", text)
		})
		if err := p.Process.Signal(sig); err != nil {
			t.Fatal(err)
		}
	}
	p.Wait()
	return p.ProcessState.ExitCode()
}
