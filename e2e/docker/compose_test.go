//go:build e2e

package docker

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/site"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// TestCompose is the compose file as a user meets it: `up` alone, in a fresh clone without .env.
func TestCompose(t *testing.T) {
	testenv.Need(t, "docker")
	if testenv.Race {
		t.Skip("skipped: the programs run in containers, where the race detector sees nothing")
	}
	builderImage := builder(t) // Making and removing it changes no interface, so browsers may run meanwhile.
	proc.ChangesInterfaces(t)
	p := newProject(t, newestCompose(t))
	p.copySources()
	p.env = append(p.env, "BUILDER="+builderImage)
	p.up()
	p.awaitHealth()
	p.checkReadyLine()
	keys := p.checkKeys()
	checkImage(t, p.image)
	p.checkPorts()
	p.checkAddresses()

	site.MainJob(t, p)
	p.checkAdmin()
	t.Run("labels", p.checkLabels)
	t.Run("notices", p.checkNotices)
	t.Run("page", func(t *testing.T) {
		proc.Repeats(t, "TestPage of package browser")
		p.checkPage(t)
	})
	t.Run("store", p.checkStore)
	t.Run("backup", p.checkBackup)
	t.Run("names", p.checkNames)
	p.checkChaos()

	// Nothing but SIGTERM is needed to leave in order.
	p.mustCompose("stop")
	for line := range strings.Lines(docker(t, "ps", "--all", "--filter", p.filter(), "--format", "{{.Names}} {{.Status}}")) {
		if !strings.Contains(line, "Exited (0)") {
			t.Errorf("did not leave in order: %s", line)
		}
	}
	p.mustCompose("down")
	if left := docker(t, "ps", "--all", "--quiet", "--filter", p.filter()); left != "" {
		t.Errorf("left after down: %s", left)
	}

	p.up()
	p.awaitHealth()
	p.checkKeptLine(t, p.URL())
	if again := p.checkKeys(); !maps.Equal(again, keys) {
		t.Errorf("the keys were %v, and after down and up %v", keys, again)
	}
}

// A comet is not killed while it still moves its clients.
func TestGracePeriodCoversTheDrain(t *testing.T) {
	duration := func(file, pattern string) time.Duration {
		d, err := time.ParseDuration(findInFile(t, file, pattern))
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	grace := duration("../../docker-compose.yml", `(?s)\n  comet:.*?stop_grace_period: (\w+)`)
	drain := duration("../../docs/reference/settings.md", `drain-timeout. \| DURATION \| .(\w+)`)
	if grace <= drain {
		t.Errorf("a comet has %v for a drain of %v", grace, drain)
	}
}

// Compose tries to pull an image before it builds it, so the default name must be one that no stranger can publish.
func TestDefaultImageIsNotInAPublicRegistry(t *testing.T) {
	if image := findInFile(t, "../../docker-compose.yml", `HALLEY_IMAGE:-([^}]+)`); !strings.HasPrefix(image, "localhost/") {
		t.Errorf("the default image is %s, want one below localhost/", image)
	}
}

// checkImage asserts what the README says of the image.
func checkImage(t *testing.T, image string) {
	t.Helper()
	const format = "{{.Config.User}} {{len .RootFS.Layers}} {{len .Config.Entrypoint}}"
	if got, want := docker(t, "image", "inspect", "--format", format, image), "65532:65532 3 0"; got != want {
		t.Errorf("user, layers, entry points of the image: %s; want %s", got, want)
	}
	for _, program := range []string{"/balancer", "/comet"} {
		if out := docker(t, "run", "--rm", "--network", "none", image, program, "--help"); !strings.Contains(out, "Usage: "+program[1:]) {
			t.Errorf("%s --help in the image:\n%s", program, out)
		}
	}
}

// checkPorts asserts what can be reached from outside: the balancer and its admin, from
// this machine only, and nothing of the comets or the store.
func (p *project) checkPorts() {
	p.t.Helper()
	for _, id := range p.containers("balancer") {
		if got, want := docker(p.t, "port", id), "8080/tcp -> 127.0.0.1:"+p.port+"\n9090/tcp -> "+p.adminAddr(); !sameLines(got, want) {
			p.t.Errorf("the balancer publishes %q, want %q", got, want)
		}
	}
	comets := p.containers("comet")
	if len(comets) == 0 {
		p.t.Error("no comets")
	}
	for _, id := range append(comets, p.containers("store")...) {
		if got := docker(p.t, "port", id); got != "" {
			p.t.Errorf("%s publishes %q", id, got)
		}
	}
}

func sameLines(a, b string) bool {
	return slices.Equal(slices.Sorted(strings.SplitSeq(a, "\n")), slices.Sorted(strings.SplitSeq(b, "\n")))
}
