//go:build e2e

package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The example that opens docs/reference/security.md prints what the page shows.
func TestSecurityExample(t *testing.T) {
	testenv.Need(t, "openssl")
	_, section, _ := strings.Cut(pages(t)["docs/reference/security.md"], "\n## A complete example\n")
	section, _, _ = strings.Cut(section, "\n## ")

	addresses := map[string]string{}
	section = regexp.MustCompile(`127\.0\.0\.1:\d+`).ReplaceAllStringFunc(section, func(written string) string {
		if addresses[written] == "" {
			addresses[written] = testenv.Addr(t)
		}
		return addresses[written]
	})

	dir := t.TempDir()
	script, want := "trap 'kill $(jobs -p); wait' EXIT\n", ""
	for _, found := range regexp.MustCompile("(?s)```(\\w+)\n(.*?)```").FindAllStringSubmatch(section, -1) {
		switch language, block := found[1], found[2]; language {
		case "yaml":
			name, _, _ := strings.Cut(strings.TrimPrefix(block, "# "), "\n")
			if err := os.WriteFile(filepath.Join(dir, name), []byte(block), 0o600); err != nil {
				t.Fatal(err)
			}
		case "sh":
			script += block
			if strings.Contains(block, "balancer --listen") {
				script += "until ((SECONDS > 30)) || comet health http://" + addresses["127.0.0.1:8080"] + "/cometd &>/dev/null; do sleep 0.1; done\n"
			}
		case "console":
			for line := range strings.Lines(block) {
				if command, isCommand := strings.CutPrefix(line, "$ "); isCommand {
					script += strings.TrimSpace(command) + " 2>&1\n"
				} else {
					want += line
				}
			}
		}
	}
	if want == "" {
		t.Fatal("the example shows no output")
	}

	path := []string{filepath.Dir(proc.Program(t, "comet")), filepath.Dir(proc.Program(t, "balancer")), os.Getenv("PATH")}
	var got strings.Builder
	shell := proc.Start(t, proc.Spec{
		Name: "example", Path: "bash", Args: []string{"-c", script}, Dir: dir,
		Env:    []string{"PATH=" + strings.Join(path, string(os.PathListSeparator))},
		OnLine: func(line string) { got.WriteString(line + "\n") },
	})
	shell.Wait(2 * proc.Patience)
	if got.String() != want {
		t.Errorf("got:\n%swant:\n%s", got.String(), want)
	}
}
