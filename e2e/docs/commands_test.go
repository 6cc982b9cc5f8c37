//go:build e2e

package docs

import (
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

var (
	// command is a call of one of the programs in a block of commands.
	command = regexp.MustCompile(`(?:^|[ /(])(balancer|comet)((?: +[^|&;>]+)?)`)
	quoted  = regexp.MustCompile(`"(\\.|[^"\\])*("|$)|'[^']*('|$)`) // an argument, which may be another program's command line
	flag    = regexp.MustCompile(`(?:^|\s)--([a-z0-9-]+)`)
)

// Whoever copies a command from a page gets no error for a flag that does not exist.
func TestCommandsHaveTheirFlags(t *testing.T) {
	flags := flagsOf(t)
	checked := 0
	for name, text := range pages(t) {
		if name == "CHANGELOG.md" {
			continue
		}
		for _, line := range commandLines(text) {
			for _, found := range command.FindAllStringSubmatch(line, -1) {
				program, words := found[1], strings.Fields(found[2])
				of := program + " serve"
				for _, word := range words {
					if _, is := flags[program+" "+word]; is {
						of = program + " " + word
						break
					}
				}
				for _, used := range flag.FindAllStringSubmatch(quoted.ReplaceAllString(found[2], ""), -1) {
					checked++
					if !slices.Contains(flags[of], used[1]) {
						t.Errorf("%s: %s has no flag --%s:\n%s", name, of, used[1], line)
					}
				}
			}
		}
	}
	if checked < 50 {
		t.Errorf("found only %d flags in commands", checked)
	}
}

var (
	fencedBlock  = regexp.MustCompile("(?s)```(\\w*)\n(.*?)```")
	indentedLine = regexp.MustCompile(`(?m)^    .*$`)
	shellComment = regexp.MustCompile(`(^|\s)#`)
)

// At the prompt of a stock zsh, # begins no comment, so the words after it would be arguments or commands.
func TestGuidesHaveNoCommentsInCommands(t *testing.T) {
	for name, text := range pages(t) {
		if name != "README.md" && path.Dir(name) != "docs" {
			continue
		}
		typed := indentedLine.FindAllString(fencedBlock.ReplaceAllString(text, ""), -1)
		for _, found := range fencedBlock.FindAllStringSubmatch(text, -1) {
			language, block := found[1], found[2]
			isScript := strings.HasPrefix(block, "#!")
			if slices.Contains([]string{"sh", "bash", "console"}, language) && !isScript {
				typed = append(typed, strings.Split(block, "\n")...)
			}
		}
		for _, line := range typed {
			if shellComment.MatchString(quoted.ReplaceAllString(line, "")) {
				t.Errorf("%s: got a comment in a command, want it in the text:\n%s", name, line)
			}
		}
	}
}

// commandLines are the lines of the indented and fenced blocks of a page, those joined that go on after a backslash.
func commandLines(text string) []string {
	var lines []string
	fenced := false
	for line := range strings.Lines(strings.ReplaceAll(text, "\\\n", " ")) {
		if strings.HasPrefix(strings.TrimSpace(line), "```") {
			fenced = !fenced
			continue
		}
		if fenced || strings.HasPrefix(line, "    ") {
			before, _, _ := strings.Cut(line, "  #") // a comment behind the command
			lines = append(lines, strings.TrimSpace(before))
		}
	}
	return lines
}

var (
	subcommand = regexp.MustCompile(`(?m)^  ([a-z][a-z-]*) `)
	helpFlag   = regexp.MustCompile(`(?m)^ +(?:\w+, or )?--([a-z0-9-]+)`)
)

// flagsOf are the flags of each command, as "comet load", as its help lists them.
func flagsOf(t *testing.T) map[string][]string {
	t.Helper()
	flags := make(map[string][]string)
	for _, program := range []string{"balancer", "comet"} {
		for _, found := range subcommand.FindAllStringSubmatch(help(t, program), -1) {
			of := []string{"help", "version"}
			for _, f := range helpFlag.FindAllStringSubmatch(help(t, program, found[1]), -1) {
				of = append(of, f[1])
			}
			flags[program+" "+found[1]] = of
		}
		if len(flags[program+" serve"]) < 20 {
			t.Fatalf("%s serve has only the flags %v", program, flags[program+" serve"])
		}
	}
	return flags
}

func help(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := exec.Command(proc.Program(t, program), append(args, "--help")...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %v --help: %v\n%s", program, args, err, out)
	}
	return string(out)
}
