//go:build e2e && full

package machines

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

const repository = "../../"

func TestMain(m *testing.M) { proc.MainWithSlots(m) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// run returns what a command has printed, and fails the test if the command fails.
func run(t *testing.T, command ...string) string {
	t.Helper()
	out, err := exec.Command(command[0], command[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", command, err, out)
	}
	return strings.TrimSpace(string(out))
}

// guide has the sections of docs/machines.md by their headings.
type guide struct {
	t        *testing.T
	sections map[string]string
}

func readGuide(t *testing.T) *guide {
	text, err := os.ReadFile(repository + "docs/machines.md")
	must(t, err)
	g := &guide{t: t, sections: map[string]string{}}
	for _, section := range strings.Split(string(text), "\n## ")[1:] {
		heading, body, _ := strings.Cut(section, "\n")
		g.sections[heading] = body
	}
	return g
}

var fencedBlock = regexp.MustCompile("(?s)```\\w+\n(.*?)```")

// blocks returns the code of a section.
func (g *guide) blocks(heading string) (blocks []string) {
	g.t.Helper()
	for _, found := range fencedBlock.FindAllStringSubmatch(g.sections[heading], -1) {
		blocks = append(blocks, found[1])
	}
	if blocks == nil {
		g.t.Fatalf("the guide has no code under %q", heading)
	}
	return blocks
}

// script returns what the reader pastes from some sections on the machine with a name.
func (g *guide) script(name string, headings ...string) string {
	g.t.Helper()
	var script string
	for _, heading := range headings {
		script += strings.Join(g.blocks(heading), "")
	}
	return strings.Replace(script, "name=a\n", "name="+name+"\n", 1)
}

// linkedFrom returns the headings to which a section links.
func (g *guide) linkedFrom(heading string) (headings []string) {
	for _, found := range regexp.MustCompile(`\[([^]]+)\]\(#`).FindAllStringSubmatch(g.sections[heading], -1) {
		headings = append(headings, found[1])
	}
	return headings
}
