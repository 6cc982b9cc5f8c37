//go:build e2e

package released

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// programs are the balancer and the comet of one version. Package cloud starts only those of this tree.
type programs struct {
	version string
	path    func(name string) string
}

// current returns the programs of this tree or, with -update, those of the last release.
func current(t *testing.T) programs {
	return programs{version: "current", path: func(name string) string { return proc.Program(t, name) }}
}

// run runs a command to its end and returns its output. The command must succeed.
func (p programs) run(t *testing.T, program string, args ...string) string {
	t.Helper()
	process := proc.Start(t, proc.Spec{Name: p.version + " " + program, Path: p.path(program), Args: args})
	if status := process.Wait(proc.Patience); status != 0 {
		t.Fatalf("%s %q: got exit status %d, want 0", process.Name, args, status)
	}
	return process.Log()
}

// server is a running balancer, comet or store node.
type server struct {
	*proc.Process
	listen, admin string
}

func (s *server) url() string { return "http://" + s.listen + cloud.Path }

// launch starts a server with the secrets of c, and waits until it is ready.
func launch(t *testing.T, c *cloud.Cloud, p programs, program, command string, flags ...string) *server {
	t.Helper()
	return launchWithEnv(t, c.Env(), p, program, command, flags...)
}

func launchWithEnv(t *testing.T, env []string, p programs, program, command string, flags ...string) *server {
	t.Helper()
	s := &server{listen: testenv.Addr(t), admin: testenv.Addr(t)}
	args := slices.Concat([]string{command, "--listen", s.listen, "--admin", s.admin}, flags)
	name := strings.Join([]string{p.version, program, command}, " ")
	s.Process = proc.Start(t, proc.Spec{Name: name, Path: p.path(program), Args: args, Env: env})
	s.awaitReady(t)
	return s
}

func (s *server) awaitReady(t *testing.T) {
	t.Helper()
	proc.Until(t, proc.Patience, s.Name+" is ready", func() error {
		if s.Ended() {
			t.Fatalf("%s exited before it was ready", s.Name)
		}
		_, err := request{method: http.MethodGet, addr: s.admin, path: "/readyz"}.send(t)
		return err
	})
}

// awaitHealthy waits until a balancer has the given number of healthy servers.
func (s *server) awaitHealthy(t *testing.T, want int) {
	t.Helper()
	proc.Until(t, proc.Patience, s.Name+" has its servers", func() error {
		body, err := request{method: http.MethodGet, addr: s.admin, path: "/comets"}.send(t)
		if err != nil {
			return err
		}
		var servers []struct{ State string }
		must(t, json.Unmarshal(body, &servers))
		got := 0
		for _, server := range servers {
			if server.State == "healthy" {
				got++
			}
		}
		if got != want {
			return fmt.Errorf("got %d healthy servers, want %d: %s", got, want, body)
		}
		return nil
	})
}

// stop shuts the server down gracefully.
func (s *server) stop(t *testing.T) {
	t.Helper()
	if status := s.Stop(proc.Patience); status != 0 {
		t.Fatalf("%s: got exit status %d, want 0", s.Name, status)
	}
}

// patientChecks are flags that keep a balancer from marking a server down on an overloaded machine.
var patientChecks = []string{"--check-timeout", "30s"}

// gossip returns the flags with which one more server joins the cluster.
func gossip(t *testing.T, c *cloud.Cloud, name string) []string {
	addr := testenv.Addr(t)
	flags := []string{"--name", name, "--gossip", addr}
	if len(c.Seeds) > 0 {
		flags = append(flags, "--join", strings.Join(c.Seeds, ","))
	}
	c.Seeds = append(c.Seeds, addr)
	return flags
}
