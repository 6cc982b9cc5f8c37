package docs

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
)

const workflowFile = ".github/workflows/ci.yml"

type workflow struct {
	Env  map[string]string
	Jobs map[string]struct {
		Strategy struct {
			Matrix struct{ Include []workflowCheck }
		}
	}
}

// workflowCheck is one call of .ci/run.
type workflowCheck struct {
	Name   string
	Stages string
	Root   bool
}

// The script is read rather than run, because it needs a newer Bash than macOS has.
func TestWorkflowRunsTheStagesOfTheScript(t *testing.T) {
	script := readFile(t, ".ci/run")
	var defined []string
	for _, found := range regexp.MustCompile(`(?m)^\t\[([a-z0-9-]+)\]=`).FindAllStringSubmatch(script, -1) {
		defined = append(defined, found[1])
	}

	var w workflow
	readYAML(t, workflowFile, &w)
	var called []string
	for _, check := range w.Jobs["check"].Strategy.Matrix.Include {
		for stage := range strings.FieldsSeq(check.Stages) {
			called = append(called, stage)
			if !slices.Contains(defined, stage) {
				t.Errorf("the check %s runs the stage %s; want one of %v", check.Name, stage, defined)
			}
			needsRoot := stage == "install" || stage == "docker"
			if needsRoot && !check.Root {
				t.Errorf("the check %s runs the stage %s without root; want root: true", check.Name, stage)
			}
		}
	}

	beforeLanding := strings.Fields(submatch(t, ".ci/run", `(?m)^before_landing=\(([^)]+)\)`))
	for _, stage := range append(beforeLanding, "cross-vet", "fuzz", "vulnerabilities") {
		if !slices.Contains(called, stage) {
			t.Errorf("%s runs the stages %v; want %s too", workflowFile, called, stage)
		}
	}
}

func TestWorkflowAndImageUseTheModulesGoVersion(t *testing.T) {
	want := submatch(t, "go.mod", `(?m)^go (\d+\.\d+)`)
	var w workflow
	readYAML(t, workflowFile, &w)
	if got := w.Env["GO_VERSION"]; got != want+".x" {
		t.Errorf("%s has GO_VERSION %q; want %s.x, as in go.mod", workflowFile, got, want)
	}
	if got := submatch(t, "Dockerfile", `(?m)^ARG BUILDER=golang:(\d+\.\d+)`); got != want {
		t.Errorf("the Dockerfile builds with Go %s; want %s, as in go.mod", got, want)
	}
}

func TestDependabotWatchesDirectoriesThatExist(t *testing.T) {
	manifests := map[string]string{"gomod": "go.mod", "npm": "package-lock.json", "docker": "Dockerfile", "github-actions": workflowFile}
	var config struct {
		Updates []struct {
			Ecosystem   string `yaml:"package-ecosystem"`
			Directory   string
			Directories []string
		}
	}
	readYAML(t, ".github/dependabot.yml", &config)
	if len(config.Updates) < len(manifests) {
		t.Errorf("got %d entries in updates; want at least %d", len(config.Updates), len(manifests))
	}
	for _, update := range config.Updates {
		directories := update.Directories
		if len(directories) == 0 {
			directories = []string{update.Directory}
		}
		for _, directory := range directories {
			manifest := path.Join(directory, manifests[update.Ecosystem])
			if _, err := os.Stat(path.Join(root, manifest)); err != nil {
				t.Errorf("updates for %s: got %v; want the file %s", update.Ecosystem, err, manifest)
			}
		}
	}
}

func readYAML(t *testing.T, name string, into any) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(readFile(t, name)), into); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}

// submatch returns what the first group of a pattern matches in a file below root.
func submatch(t *testing.T, name, pattern string) string {
	t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(readFile(t, name))
	if found == nil {
		t.Fatalf("got no match in %s; want one for %s", name, pattern)
	}
	return found[1]
}
