//go:build e2e

package docker

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// project is the compose file under a name, a port and an image of its own. It is
// a site.Site.
type project struct {
	t     *testing.T
	words []string // how compose is started
	name  string
	image string
	port  string
	dir   string // the user's clone
	env   []string
}

// newestCompose prefers the program that .ci/deploy-tools fetches to the machine's, which may be version 1.
func newestCompose(t *testing.T) []string {
	t.Helper()
	if path, err := exec.LookPath("docker-compose-v2"); err == nil {
		return []string{path}
	}
	words, err := testenv.Compose()
	if err != nil {
		t.Fatal(err)
	}
	return words
}

// newProject returns a project whose directory is still empty.
func newProject(t *testing.T, words []string) *project {
	t.Helper()
	// Compose tries to pull a missing image before it builds it.
	registry := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(registry.Close)
	name := fmt.Sprintf("halley-e2e-%d", os.Getpid())
	p := &project{t: t, words: words, name: name, image: registry.Listener.Addr().String() + "/" + name, port: testenv.Port(t), dir: t.TempDir()}
	for _, e := range os.Environ() {
		if !strings.HasPrefix(e, "HALLEY_") {
			p.env = append(p.env, e)
		}
	}
	p.env = append(p.env, "HALLEY_PORT="+p.port, "COMPOSE_PROJECT_NAME="+name, "HALLEY_IMAGE="+p.image)
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := p.compose("logs", "--no-color", "--tail", "100")
			t.Logf("%s", out)
		}
		p.compose("down", "--volumes", "--timeout", "5")
		docker(t, "rmi", "--force", p.image)
	})
	return p
}

// copySources copies what Compose and the Dockerfile use of a clone.
func (p *project) copySources() {
	p.t.Helper()
	p.shell(`tar -c -C "$REPOSITORY" .dockerignore Dockerfile docker-compose.yml go.mod go.sum balancer bayeux cluster cmd comet deploy/release/notices internal | tar -x`)
}

// shell runs a script in the project's directory, and returns its standard output.
func (p *project) shell(script string) string {
	p.t.Helper()
	root, err := proc.Root()
	if err != nil {
		p.t.Fatal(err)
	}
	var errs strings.Builder
	cmd := exec.Command("bash", "-euo", "pipefail", "-c", script)
	cmd.Dir, cmd.Env, cmd.Stderr = p.dir, append(slices.Clone(p.env), "REPOSITORY="+root), &errs
	out, err := cmd.Output()
	if err != nil {
		p.t.Fatalf("%s: %v\n%s%s", script, err, out, &errs)
	}
	return strings.TrimSpace(string(out))
}

func (p *project) awaitHealth() {
	p.t.Helper()
	proc.Until(p.t, 3*time.Minute, "all containers are healthy", func() error {
		if n := len(p.containers("", "health=healthy")); n != 5 {
			return fmt.Errorf("%d of 5\n%s", n, docker(p.t, "ps", "--all", "--filter", p.filter()))
		}
		return nil
	})
}

// adminAddr is the free port that Docker has picked for the operator's page, on loopback.
func (p *project) adminAddr() string {
	p.t.Helper()
	_, port, _ := strings.Cut(docker(p.t, "port", p.containers("balancer")[0], "9090"), ":")
	return "127.0.0.1:" + port
}

func (p *project) compose(args ...string) (string, error) {
	cmd := exec.Command(p.words[0], append(slices.Clone(p.words[1:]), args...)...)
	cmd.Dir, cmd.Env = p.dir, p.env
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (p *project) mustCompose(args ...string) {
	p.t.Helper()
	if out, err := p.compose(args...); err != nil {
		p.t.Fatalf("compose %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

func (p *project) up(args ...string) {
	p.t.Helper()
	p.mustCompose(append([]string{"up", "-d"}, args...)...)
}

// URL is where the compose file publishes the balancer.
func (p *project) URL() string { return "http://127.0.0.1:" + p.port + "/cometd" }

// Comets are reached at their addresses in the private network, where only this
// machine and the other containers are.
func (p *project) Comets() map[string]string {
	p.t.Helper()
	comets := make(map[string]string)
	for id, ip := range p.addresses(p.containers("comet", "status=running")) {
		comets[id] = "http://" + ip + ":8080/cometd"
	}
	return comets
}

// Kill is docker kill.
func (p *project) Kill(comet string) {
	p.t.Helper()
	docker(p.t, "kill", comet)
}

// Scale is up --scale.
func (p *project) Scale(n int) {
	p.t.Helper()
	before := p.containers("balancer")
	p.up("--no-build", "--scale", fmt.Sprintf("comet=%d", n))
	if after := p.containers("balancer"); !slices.Equal(before, after) {
		p.t.Errorf("scaling the comets replaced the balancer: %v, then %v", before, after)
	}
}

func (p *project) filter() string { return "label=com.docker.compose.project=" + p.name }

// containers returns the ids of a service's containers, of all services for "".
func (p *project) containers(service string, filters ...string) []string {
	p.t.Helper()
	args := []string{"ps", "--quiet", "--filter", p.filter()}
	if service != "" {
		args = append(args, "--filter", "label=com.docker.compose.service="+service)
	}
	for _, f := range filters {
		args = append(args, "--filter", f)
	}
	return strings.Fields(docker(p.t, args...))
}

func (p *project) addresses(ids []string) map[string]string {
	p.t.Helper()
	byID := make(map[string]string)
	for _, id := range ids {
		byID[id] = docker(p.t, "inspect", "--format", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", id)
	}
	return byID
}
