//go:build e2e && full

package docs

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The files and commands of docs/java.md do what the page says. As for a reader, they install the extension into the local
// Maven repository.
func TestJavaGuide(t *testing.T) {
	testenv.Need(t, "java")
	testenv.Need(t, "openssl")
	dir, clone, addr := t.TempDir(), t.TempDir(), testenv.Addr(t)
	page := strings.NewReplacer("127.0.0.1:8080", addr, "/path/to/halley", clone).Replace(pages(t)["docs/java.md"])
	if err := os.CopyFS(filepath.Join(clone, "comet/java"), os.DirFS(filepath.Join(root, "comet/java"))); err != nil {
		t.Fatal(err)
	}
	for _, block := range fencedBlock.FindAllStringSubmatch(page, -1) {
		name := regexp.MustCompile(`\w+\.\w+`).FindString(block[2])
		if err := os.WriteFile(filepath.Join(dir, name), []byte(block[2]), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	var serve, chat string
	for _, line := range indentedLine.FindAllString(fencedBlock.ReplaceAllString(page, ""), -1) {
		switch strings.Fields(line)[0] {
		case "comet":
			serve = "exec " + proc.Program(t, "comet") + strings.TrimSuffix(strings.TrimPrefix(line, "    comet"), "&")
		case "java":
			chat = "exec" + strings.TrimSuffix(line, "ann")
		default:
			command := exec.CommandContext(t.Context(), "bash", "-c", line)
			command.Dir = dir
			if output, err := command.CombinedOutput(); err != nil {
				t.Fatalf("%s: %v\n%s", line, err, output)
			}
		}
	}
	comet := proc.Start(t, proc.Spec{Name: "comet", Path: "bash", Args: []string{"-c", serve}, Dir: dir})
	proc.Until(t, proc.Patience, "the comet reaches its store", func() error {
		if !strings.Contains(comet.Log(), "store reached") {
			return errors.New("it has not logged that")
		}
		return nil
	})

	ann := startChat(t, dir, chat+"ann")
	ann.enter("hello")
	ann.expect("ann: hello")
	ann.end()

	bob := startChat(t, dir, chat+"bob")
	bob.expect("ann: hello")
	bob.enter("hi")
	bob.expect("ann: hello", "bob: hi")

	comet.Kill()
	comet.StartAgain()
	ann = startChat(t, dir, chat+"ann")
	ann.expect("bob: hi")
	ann.enter("back")
	ann.expect("bob: hi", "ann: back")
	bob.expect("ann: hello", "bob: hi", "ann: back")
}

// chatProgram is a run of the guide's program.
type chatProgram struct {
	*proc.Process
	t     *testing.T
	mu    sync.Mutex
	lines []string
}

func startChat(t *testing.T, dir, command string) *chatProgram {
	t.Helper()
	c := &chatProgram{t: t}
	command += ` < <(while read -r line && [ "$line" ]; do echo "$line"; done)` // An empty line stands for Ctrl-D.
	c.Process = proc.Start(t, proc.Spec{Name: "chat", Path: "bash", Args: []string{"-c", command}, Dir: dir, OnLine: func(line string) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.lines = append(c.lines, line)
	}})
	return c
}

func (c *chatProgram) enter(line string) {
	c.t.Helper()
	if err := c.Send(line); err != nil {
		c.t.Fatal(err)
	}
}

// expect checks all that the program has printed.
func (c *chatProgram) expect(want ...string) {
	c.t.Helper()
	var got []string
	proc.Until(c.t, 2*proc.Patience, "the program prints "+strings.Join(want, ", "), func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		got = slices.Clone(c.lines)
		if len(got) < len(want) {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
	if !slices.Equal(got, want) {
		c.t.Fatalf("got %q, want %q", got, want)
	}
}

func (c *chatProgram) end() {
	c.t.Helper()
	c.enter("")
	if status := c.Wait(proc.Patience); status != 0 {
		c.t.Fatalf("the program ended with status %d", status)
	}
}
