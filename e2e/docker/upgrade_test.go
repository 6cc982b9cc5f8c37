//go:build e2e && full

package docker

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// installRelease makes a clone of 0.3.0 with its .env.
const installRelease = `
git -C "$REPOSITORY" archive a0430c06 | tar -x
eval "$(grep -o '(echo HALLEY_CLUSTER_KEY=.*> .env' docs/deploy.md)"
`

// buildImage compiles outside Docker, since the builder has only today's modules, and follows the Dockerfile from there.
const buildImage = `
mkdir -p image/empty
CGO_ENABLED=0 go build -trimpath -ldflags '-s -w' -o image/out/ ./cmd/balancer ./cmd/comet
sed -n '/ca-certificates/d; s/--from=build //; /^FROM scratch/,$p' Dockerfile >image/Dockerfile
docker build --tag "$HALLEY_IMAGE" image
`

// A cluster of the last release keeps its .env and its messages, with version 1 of Compose if the machine has that.
func TestComposeUpgrade(t *testing.T) {
	testenv.Need(t, "docker")
	proc.ChangesInterfaces(t)
	words := newestCompose(t)
	if path, err := exec.LookPath("docker-compose"); err == nil {
		words = []string{path}
	}
	p := newProject(t, words)
	t.Log(p.shell(strings.Join(words, " ") + " version --short"))
	p.shell(installRelease + buildImage)
	released := docker(t, "images", "--quiet", p.image)
	port := testenv.Port(t)
	p.shell("sed -i 's/PORT=9090/PORT=" + port + "/' .env")
	p.up()
	p.awaitHealth()
	p.publishLine(t)

	up := func(step string, args ...string) {
		t.Log(step)
		p.up(args...)
		p.awaitHealth()
		p.checkKeptLine(t, p.URL())
	}
	p.shell("rm -r ./*")
	p.copySources()
	up("today's file with the released image")

	p.shell(buildImage)
	up("today's image")
	docker(t, "rmi", released)
	token := findInFile(t, p.dir+"/.env", `HALLEY_ADMIN_TOKEN=(\w+)`)
	if got := p.checkAdmin(); got != token || p.adminAddr() != "127.0.0.1:"+port {
		t.Errorf("the operator's page is at %s with %s, but .env has %s and %s", p.adminAddr(), got, port, token)
	}

	p.shell("sed -i /ADMIN/d .env")
	up("a .env of 0.1.0, which has no admin token")
	if p.checkAdmin() == token {
		t.Error("the removed token is still in use")
	}

	p.shell("rm .env")
	up("no .env")
	p.checkKeys()
}
