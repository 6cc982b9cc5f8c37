//go:build e2e

package chaos

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The example of comet/node, as a program of another module, runs twice behind a balancer that finds it by gossip. Its
// clients get through a SIGTERM and a kill.
func TestEmbeddedComets(t *testing.T) {
	proc.Slow(t)
	t.Parallel()
	program, c := buildExample(t), cloud.New(t)
	start := func() *cloud.Comet {
		addr, gossip := testenv.Addr(t), testenv.Addr(t)
		env := append(c.Env(), "ADDR="+addr, "GOSSIP="+gossip, "JOIN="+strings.Join(c.Seeds, " "))
		c.Seeds = append(c.Seeds, gossip)
		return &cloud.Comet{Process: proc.Start(t, proc.Spec{Name: addr, Path: program, Env: env}), Listen: addr}
	}
	older := start()
	front := c.Balancer("balancer", "--slow-start", "0") // so that the newer one gets its share at once
	for _, step := range []struct {
		signal string
		status int
	}{{"TERM", 0}, {"KILL", -1}} {
		newer := start()
		front.Takes(older.Name)
		front.Takes(newer.Name)
		c.Linked(older, newer)

		command := fmt.Sprintf("kill -%s %d", step.signal, older.PID())
		f := fault(t, beginFault(t, front.URL(), "mixed", command).report(t), command)
		if f.Hit == 0 || f.Hit == clients || f.Back.Count != int64(f.Hit) {
			t.Errorf("SIG%s: %d of %d clients were hit, and came back %d times", step.signal, f.Hit, clients, f.Back.Count)
		}
		if status := older.Wait(patience); status != step.status {
			t.Errorf("SIG%s: status %d, want %d", step.signal, status, step.status)
		}
		t.Logf("SIG%s: %d clients hit, back within %.0f ms, %d deliveries missed", step.signal, f.Hit, f.Back.Max, f.Missed)
		older = newer
	}
}

// buildExample builds the example as the main function of a module outside the checkout, and returns the program's path.
func buildExample(t *testing.T) string {
	t.Helper()
	const module = "github.com/halleycomet/halley"
	root, err := proc.Root()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	edit := strings.NewReplacer("package node_test", "package main", "func Example()", "func main()",
		"module "+module, fmt.Sprintf("module example.com/app\nrequire %s v0.0.0\nreplace %[1]s => %q", module, root))
	for from, to := range map[string]string{"comet/node/example_test.go": "main.go", "go.mod": "go.mod", "go.sum": "go.sum"} {
		text, err := os.ReadFile(filepath.Join(root, from))
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, to), []byte(edit.Replace(string(text))), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	build := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-o", "app", ".")
	build.Dir = dir
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return filepath.Join(dir, "app")
}
