//go:build e2e

package released

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

// commandLine begins a command's description in the help. Its further lines are indented more.
var commandLine = regexp.MustCompile(`(?m)^  (\S+)`)

// commands returns the commands of both programs.
func commands(t *testing.T) [][2]string {
	t.Helper()
	var all [][2]string
	for _, program := range []string{"balancer", "comet"} {
		help := run(t, program, "--help")
		_, help, _ = strings.Cut(help, "Commands:\n")
		help, _, _ = strings.Cut(help, "\n\n")
		for _, m := range commandLine.FindAllStringSubmatch(help, -1) {
			all = append(all, [2]string{program, m[1]})
		}
	}
	return all
}

// Every command still exists, also one without flags.
func TestCommands(t *testing.T) {
	t.Parallel()
	const list = "commands.txt"
	if *update {
		var lines []string
		for _, c := range commands(t) {
			lines = append(lines, c[0]+" "+c[1])
		}
		extend(t, list, lines, wholeLine)
	}
	for _, line := range read(t, list) {
		program, command, _ := strings.Cut(line, " ")
		var output bytes.Buffer
		if err := start(t, []string{program, "help", command}, &output).Wait(); err != nil {
			complain(t, list, line, fmt.Sprintf("got %v and %q, want the command's help", err, output.String()))
		}
	}
}

// run runs a program that ends by itself, and returns its output.
func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	var output bytes.Buffer
	start(t, append([]string{program}, args...), &output).Wait()
	return output.String()
}

// reads reports whether a command reads a variable that the help does not show, since it is a former name. It complains
// about a value that names a missing file.
func reads(t *testing.T, program, command, variable string) bool {
	t.Helper()
	var output bytes.Buffer
	start(t, []string{program, command, "--no-such-flag"}, &output, variable+"=/nowhere/at/all").Wait()
	return strings.Contains(output.String(), variable+": ")
}

// start starts a program that has no other settings in its environment, and ends it when it lasts too long.
func start(t *testing.T, call []string, output io.Writer, settings ...string) *exec.Cmd {
	t.Helper()
	path := proc.Program(t, call[0]) // building it does not count towards the time limit
	ctx, cancel := context.WithTimeout(t.Context(), proc.Patience)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, path, call[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(settings, "HOME="+t.TempDir()), output, output
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return cmd
}

// setting is a line of flags.txt: "balancer serve --place=auto|load|ip HALLEY_PLACE". A switch has no value, a setting
// without a default an empty one, a secret no flag.
type setting struct{ program, command, flag, value, variable string }

func (s setting) String() string {
	words := []string{s.program, s.command}
	if s.flag != "" {
		words = append(words, s.flag+s.value)
	}
	if s.variable != "" {
		words = append(words, s.variable)
	}
	return strings.Join(words, " ")
}

func parseSetting(t *testing.T, line string) setting {
	t.Helper()
	f := strings.Fields(line)
	if len(f) < 3 || len(f) > 4 {
		t.Fatalf("line %q", line)
	}
	s := setting{program: f[0], command: f[1]}
	if strings.HasPrefix(f[2], "--") {
		s.flag = f[2]
		if i := strings.IndexByte(s.flag, '='); i >= 0 {
			s.flag, s.value = s.flag[:i], s.flag[i:]
		}
		f = f[1:]
	}
	if len(f) == 3 {
		s.variable = f[2]
	}
	return s
}

// arg is the flag with one of its values, another in each round.
func (s setting) arg(round int) string {
	if !strings.HasPrefix(s.value, "=") {
		return s.flag
	}
	values := strings.Split(s.value[1:], "|")
	return s.flag + "=" + values[round%len(values)]
}

var (
	heading = regexp.MustCompile(`(?m)^  (--[\w-]+)?(?: (\S.*?))?(?:   (HALLEY_\w+))?$|^  (HALLEY_\w+)(?:, or (--[\w-]+) (\S+))?$`)
	preset  = regexp.MustCompile(`Default: (\S+)\.( |$)`)
)

// needed are values of settings that have no default, and without which others are mistakes.
var needed = map[string]string{
	"--comets": "http://127.0.0.1:8081", "--name": "a", "--trusted-proxies": "127.0.0.1",
	"--at": "10s", "--every": "10s", "--login": "/login", "--store-dir": "store", "--claim": "role=admin",
	"--publish-with": "cat", "--subscribe-with": "cat", "--fields": `{"ext":{}}`,
}

// conflict matches an error about a combination of flags, such as "only works with --compose", or about a variable that
// a flag needs. The test passes all flags at once, and such an error shows that the flag and its value were understood.
var conflict = regexp.MustCompile(`\bwith --\w|^set HALLEY_`)

// settingsOf reads the help of a command.
func settingsOf(t *testing.T, program, command string) []setting {
	t.Helper()
	help := run(t, program, command, "--help")
	var all []setting
	found := heading.FindAllStringSubmatchIndex(help, -1)
	for i, at := range found {
		group := func(n int) string {
			if at[2*n] < 0 {
				return ""
			}
			return help[at[2*n]:at[2*n+1]]
		}
		end := len(help)
		if i+1 < len(found) {
			end = found[i+1][0]
		}
		text, _, _ := strings.Cut(help[at[1]:end], "\n\n")
		text = strings.Join(strings.Fields(text), " ")
		s := setting{program: program, command: command, flag: group(1) + group(5), variable: group(3) + group(4)}
		switch unit := group(2) + group(6); {
		case s.flag == "" || unit == "":
		case strings.Contains(unit, "|"):
			s.value = "=" + strings.TrimSuffix(unit, ",...")
		default:
			s.value = "=" + needed[s.flag]
			if m := preset.FindStringSubmatch(text); m != nil {
				s.value = "=" + m[1]
			}
		}
		all = append(all, s)
	}
	return all
}

// Every flag is taken with its default, and with each value where these have names; its variable is in the help, or read
// all the same.
func TestFlags(t *testing.T) {
	t.Parallel()
	const list = "flags.txt"
	if *update {
		var lines []string
		for _, c := range commands(t) {
			for _, s := range settingsOf(t, c[0], c[1]) {
				lines = append(lines, s.String())
			}
		}
		extend(t, list, lines, func(line string) string {
			s := parseSetting(t, line)
			s.value = ""
			return s.String()
		})
	}
	byCommand := map[[2]string][]setting{}
	for _, line := range read(t, list) {
		s := parseSetting(t, line)
		c := [2]string{s.program, s.command}
		byCommand[c] = append(byCommand[c], s)
	}
	for c, settings := range byCommand {
		now := settingsOf(t, c[0], c[1])
		wrong := map[string]string{}
		rounds := 1
		for round := 0; round < rounds; round++ {
			// The last flag sees to it that nothing starts.
			args := []string{c[1]}
			for _, s := range settings {
				if s.flag != "" {
					args = append(args, s.arg(round))
					rounds = max(rounds, strings.Count(s.value, "|")+1)
				}
			}
			output := run(t, c[0], append(args, "--no-such-flag")...)
			if !strings.Contains(output, "--no-such-flag: unknown flag") {
				t.Fatalf("%s %s: got %q, want an error about --no-such-flag", c[0], c[1], output)
			}
			for line := range strings.Lines(output) {
				if name, why, ok := strings.Cut(strings.TrimPrefix(line, c[0]+" "+c[1]+": "), ": "); ok && !conflict.MatchString(why) {
					wrong[strings.TrimSpace(name)] = strings.TrimSpace(why)
				}
			}
		}
		for _, s := range settings {
			switch {
			case s.flag != "" && wrong[s.flag] != "":
				complain(t, list, s.String(), wrong[s.flag])
			case s.variable != "" && !slices.ContainsFunc(now, func(n setting) bool { return n.variable == s.variable }) && !reads(t, s.program, s.command, s.variable):
				complain(t, list, s.String(), "the variable is neither in the help nor read")
			}
		}
	}
}

// mistake is what config --check says of a line.
var mistake = regexp.MustCompile(`settings\.yaml:(\d+): (.*)`)

// A file with every key of the release has no mistakes.
func TestKeys(t *testing.T) {
	t.Parallel()
	const list = "keys.txt"
	if *update {
		key := regexp.MustCompile(`(?m)^#?([\w-]+: .*)$`)
		var lines []string
		for _, program := range []string{"balancer", "comet"} {
			example := run(t, program, "config", "--example")
			for _, m := range key.FindAllStringSubmatch(example, -1) {
				lines = append(lines, program+" "+m[1])
			}
		}
		extend(t, list, lines, firstWords(2))
	}
	keys := map[string][]string{}
	for _, line := range read(t, list) {
		program, key, _ := strings.Cut(line, " ")
		keys[program] = append(keys[program], key)
	}
	for program, lines := range keys {
		file := filepath.Join(t.TempDir(), "settings.yaml")
		if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		output := run(t, program, "config", "--check", file)
		mistakes := mistake.FindAllStringSubmatch(output, -1)
		for _, m := range mistakes {
			at, err := strconv.Atoi(m[1])
			if err != nil || at > len(lines) {
				t.Fatal(output)
			}
			complain(t, list, program+" "+lines[at-1], m[2])
		}
		if len(mistakes) == 0 && !strings.Contains(output, "no mistakes") {
			t.Errorf("%s config --check: %s", program, output)
		}
	}
}
