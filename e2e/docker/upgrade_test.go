//go:build e2e && full

package docker

import (
	"maps"
	"os/exec"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/releases"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// buildImage compiles outside Docker, since the builder has only today's modules, and follows the Dockerfile from there.
const buildImage = `
mkdir -p image/out
touch image/out/THIRD-PARTY-NOTICES.txt
CGO_ENABLED=0 go build -trimpath -ldflags '-s -w' -o image/out/ ./cmd/balancer ./cmd/comet
sed -n '/ca-certificates/d; s/--from=build //; /^FROM scratch/,$p' Dockerfile >image/Dockerfile
docker build --tag "$HALLEY_IMAGE" image
`

// A cluster of the last release keeps its .env, its keys and its messages, with version 1 of Compose if the machine has that.
func TestComposeUpgrade(t *testing.T) {
	testenv.Need(t, "docker")
	proc.ChangesInterfaces(t)
	words := newestCompose(t)
	if path, err := exec.LookPath("docker-compose"); err == nil {
		words = []string{path}
	}
	p := newProject(t, words)
	t.Log(p.shell(strings.Join(words, " ") + " version --short"))
	src, _ := releases.Last(t).MustCheckOut(t)
	p.shell("cp -R '" + src + "'/. ." + buildImage)
	released := docker(t, "images", "--quiet", p.image)
	port := testenv.Port(t)
	p.shell("echo HALLEY_ADMIN_PORT=" + port + " >.env")
	p.up()
	p.awaitHealth()
	p.publishLine(t)
	keys := p.checkKeys()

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
	if got := p.checkKeys(); !maps.Equal(got, keys) {
		t.Errorf("the keys after the upgrade: got %v, want %v", got, keys)
	}
	if got, want := p.adminAddr(), "127.0.0.1:"+port; got != want {
		t.Errorf("the admin dashboard's address: got %s, want %s as in .env", got, want)
	}

	p.shell("for key in CLUSTER_KEY OORT_SECRET ADMIN_TOKEN; do echo HALLEY_$key=$(head -c 32 /dev/urandom | base64); done >>.env")
	up("keys in .env, which win over those in the volumes")
	if got, want := p.checkAdmin(), findInFile(t, p.dir+"/.env", `HALLEY_ADMIN_TOKEN=(\S+)`); got != want {
		t.Errorf("the admin token: got %s, want %s as in .env", got, want)
	}
}
