package peer

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// project is one directory under testdata and how it is made ready.
type project struct {
	need  string     // what testenv is asked for
	sums  []string   // patterns of the files whose content decides whether it is ready
	out   string     // what the command makes: the stamp lies in it, and goes with it
	steps [][]string // one of these commands, tried in order, makes it ready
	tune  []string   // a command that then makes its program start faster; it may fail
	once  sync.Once
	err   error
}

var projects = map[string]*project{
	"node9":       ofNode(),
	"node8":       ofNode(),
	"node7":       ofNode(),
	"node5":       ofNode(),
	"faye":        ofNode(),
	"faye-redis":  ofNode(),
	"fleet":       ofNode(),
	"reference":   ofNode(),
	"browser":     ofNode(),
	"resume":      ofNode(),
	"react":       ofNode(),
	"flask":       ofPython(),
	"java-oort":   ofJavaServer("java-oort"),
	"java-client": ofJava(),
	"java-server": ofJavaServer("java-server"),
	"relay":       ofJava(),

	"combinations": ofNode(),
}

func ofNode() *project {
	return &project{need: "node", sums: []string{"package-lock.json"}, out: "node_modules", steps: [][]string{
		{"npm", "ci", "--no-audit", "--no-fund", "--loglevel=error"},
	}}
}

func ofPython() *project {
	return &project{need: "python", sums: []string{"requirements.txt"}, out: "target", steps: [][]string{
		{"sh", "-c", "python3 -m venv --clear target && target/bin/pip install --quiet --no-deps -r requirements.txt"},
	}}
}

func ofJava() *project {
	sums := []string{"pom.xml", "src/main/java/halley/*.java"}
	return &project{need: "java", sums: sums, out: "target", steps: [][]string{
		{"mvn", "-B", "-q", "-o", "package"},
		{"mvn", "-B", "-q", "package"},
	}}
}

// ofJavaServer also runs the server once, to archive its classes. The server stops at once, because its stdin is empty.
func ofJavaServer(name string) *project {
	p := ofJava()
	p.tune = append([]string{"java", "-XX:ArchiveClassesAtExit=" + classArchive}, quickJVM...)
	p.tune = append(p.tune, "-jar", "target/"+name+".jar", "--listen", "127.0.0.1:0")
	return p
}

// errStep marks that the commands failed which fetch and build: what the machine
// lacks then is a registry, not a program.
var errStep = errors.New("not installed")

// Need makes a project ready, or skips the test as starting one of its programs would.
func Need(tb testing.TB, project string) {
	tb.Helper()
	if project == "browser" {
		testenv.Need(tb, "browser")
	}
	dir(tb, project)
}

// dir returns the project's directory, ready to be run. Where its packages cannot
// be had the test is skipped by name, unless HALLEY_REQUIRE lists what it needs.
func dir(tb testing.TB, name string) string {
	tb.Helper()
	return projects[name].prepare(tb, filepath.Join("testdata", "clients", name))
}

// prepare makes the project ready in a folder of the repository, and returns its full path. Every use of a peer
// begins here, so the test has a slot from here on.
func (p *project) prepare(tb testing.TB, folder string) string {
	tb.Helper()
	testenv.Need(tb, p.need)
	proc.TakeSlot(tb)
	root, err := proc.Root()
	if err != nil {
		tb.Fatal(err)
	}
	path := filepath.Join(root, folder)
	p.once.Do(func() { p.err = p.install(path) })
	if errors.Is(p.err, errStep) {
		testenv.Lacks(tb, p.need, fmt.Errorf("%s: %w", folder, p.err))
	}
	if p.err != nil {
		tb.Fatalf("prepare %s: %v", folder, p.err)
	}
	return path
}

// install does nothing when the stamp left by an earlier run still tells the same
// content.
func (p *project) install(path string) error {
	unlock, err := proc.Lock(filepath.Join(path, ".lock"))
	if err != nil {
		return err
	}
	defer unlock()
	want, err := readFiles(path, p.sums)
	if err != nil {
		return err
	}
	want = append(want, strings.Join(p.tune, " ")...)
	stamp := filepath.Join(path, p.out, ".installed")
	if have, err := os.ReadFile(stamp); err == nil && bytes.Equal(have, want) {
		return nil
	}
	var failed error
	for _, step := range p.steps {
		cmd := exec.Command(step[0], step[1:]...)
		cmd.Dir = path
		out, err := cmd.CombinedOutput()
		if err == nil {
			p.runTune(path)
			return os.WriteFile(stamp, want, 0o644)
		}
		failed = fmt.Errorf("%w: %v: %w\n%s", errStep, step, err, out)
	}
	return failed
}

func (p *project) runTune(path string) {
	if p.tune == nil {
		return
	}
	cmd := exec.Command(p.tune[0], p.tune[1:]...)
	cmd.Dir = path
	_ = cmd.Run() // The program also runs without it.
}

// readFiles joins the content of the files that match the patterns.
func readFiles(folder string, patterns []string) (all []byte, err error) {
	for _, pattern := range patterns {
		names, _ := filepath.Glob(filepath.Join(folder, pattern))
		if len(names) == 0 {
			return nil, fmt.Errorf("no file matches %s", pattern)
		}
		for _, name := range names {
			text, err := os.ReadFile(name)
			if err != nil {
				return nil, err
			}
			all = append(all, text...)
		}
	}
	return all, nil
}
