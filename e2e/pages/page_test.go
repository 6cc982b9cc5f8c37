//go:build e2e

package pages

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// page is a page of docs/. Its addresses are moved to this machine: 10.0.0.5:8080 is a free port of 127.0.NET.5.
type page struct {
	tb    testing.TB
	text  string
	net   string
	dir   string // where its files are written and its commands run
	moved map[string]string
}

func open(tb testing.TB, name, net string) *page {
	tb.Helper()
	root, err := proc.Root()
	if err != nil {
		tb.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(root, "docs", name))
	if err != nil {
		tb.Fatal(err)
	}
	return &page{tb: tb, text: indented(string(text)), net: net, dir: tb.TempDir(), moved: map[string]string{}}
}

// indented indents what stands between fences, so that there is one kind of block.
func indented(text string) string {
	var b strings.Builder
	fenced := false
	for line := range strings.Lines(text) {
		switch {
		case strings.HasPrefix(line, "```"):
			fenced = !fenced
			b.WriteString(line)
		case fenced:
			b.WriteString("    " + line)
		default:
			b.WriteString(line)
		}
	}
	return b.String()
}

var address = regexp.MustCompile(`(?:10|127)\.0\.0\.(\d+):\d+`)

// here moves the addresses in a text of the page.
func (p *page) here(text string) string {
	p.tb.Helper()
	return address.ReplaceAllStringFunc(text, func(there string) string {
		if p.moved[there] == "" {
			p.moved[there] = "127.0." + p.net + "." + address.FindStringSubmatch(there)[1] + ":" + testenv.Port(p.tb)
		}
		return p.moved[there]
	})
}

// blocks returns the indented blocks below the heading that begins so, up to the next one.
func (p *page) blocks(heading string) []string {
	p.tb.Helper()
	_, rest, ok := strings.Cut("\n"+p.text, "\n"+heading)
	if !ok {
		p.tb.Fatalf("the page has no heading %q", heading)
	}
	_, rest, _ = strings.Cut(rest, "\n")
	var all []string
	inside := false
	for line := range strings.Lines(rest) {
		if strings.HasPrefix(line, "#") {
			break
		}
		code, ok := strings.CutPrefix(line, "    ")
		switch {
		case ok && !inside:
			all = append(all, code)
		case ok:
			all[len(all)-1] += code
		case inside && line == "\n":
			all[len(all)-1] += line
			continue // a blank line within a block, or its end
		}
		inside = ok
	}
	return all
}

// file writes a block that begins with a comment of a file's name alone, and returns the name.
func (p *page) file(block string, change ...string) (name string, ok bool) {
	p.tb.Helper()
	first, _, _ := strings.Cut(block, "\n")
	if name, ok = strings.CutPrefix(first, "# "); !ok || strings.Contains(name, " ") || !strings.Contains(name, ".") {
		return "", false
	}
	text := strings.NewReplacer(change...).Replace(p.here(block))
	if err := os.WriteFile(filepath.Join(p.dir, name), []byte(text), 0o600); err != nil {
		p.tb.Fatal(err)
	}
	return name, true
}

// shell returns the shell for the pages' commands. A thorough run uses that of macOS.
func (p *page) shell() string {
	p.tb.Helper()
	if !testenv.Thorough() {
		return "sh"
	}
	testenv.Need(p.tb, "zsh")
	return "zsh"
}

// run starts a command of the page by the shell, which finds our programs.
func (p *page) run(command string, env ...string) *proc.Process {
	p.tb.Helper()
	name, _, _ := strings.Cut(command, " --config")
	programs := filepath.Dir(proc.Program(p.tb, "balancer"))
	proc.Program(p.tb, "comet")
	return proc.Start(p.tb, proc.Spec{
		Name: name, Path: p.shell(), Args: []string{"-c", "exec " + p.here(command)}, Dir: p.dir,
		Env: append(env, "PATH="+programs+string(os.PathListSeparator)+os.Getenv("PATH")),
	})
}
