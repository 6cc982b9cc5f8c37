//go:build e2e

package released

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
)

// generatedSecrets are the variables whose values the programs generate under Docker Compose. In a fixture, each has a
// file of the same name.
var generatedSecrets = []string{"HALLEY_ADMIN_TOKEN", "HALLEY_CLUSTER_KEY", "HALLEY_OORT_SECRET"}

// A comet uses the secrets that a release generated: it accepts the admin token, and links with a comet that is given
// the same values directly.
func TestGeneratedSecrets(t *testing.T) {
	t.Parallel()
	forEachRelease(t, firstWithGeneratedKeys, func(t *testing.T, r release) {
		fixture := r.fixture(t, "secrets", func(path string) { recordSecrets(t, r.programs(t), path) })
		dir := t.TempDir()
		must(t, os.CopyFS(dir, os.DirFS(fixture)))
		var direct []string
		for _, name := range generatedSecrets {
			direct = append(direct, name+"="+readSecret(t, fixture, name))
		}
		c := cloud.New(t)
		a := launchWithEnv(t, autoFiles(dir), current(t), "comet", "serve", gossip(t, c, "a")...)
		b := launchWithEnv(t, direct, current(t), "comet", "serve", gossip(t, c, "b")...)
		c.Linked(&cloud.Comet{Listen: a.listen}, &cloud.Comet{Listen: b.listen})

		token := readSecret(t, fixture, "HALLEY_ADMIN_TOKEN")
		_, err := request{method: http.MethodGet, addr: a.admin, path: "/sessions", token: token}.send(t)
		must(t, err)
		for _, name := range generatedSecrets {
			if got, want := readSecret(t, dir, name), readSecret(t, fixture, name); got != want {
				t.Errorf("the file of %s has changed: got %q, want %q", name, got, want)
			}
		}
	})
}

// autoFiles returns the variables that make a program keep its secrets in dir.
func autoFiles(dir string) []string {
	var env []string
	for _, name := range generatedSecrets {
		env = append(env, name+"_AUTO_FILE="+filepath.Join(dir, name))
	}
	return env
}

func recordSecrets(t *testing.T, p programs, fixture string) {
	t.Helper()
	dir := t.TempDir()
	launchWithEnv(t, autoFiles(dir), p, "comet", "serve", gossip(t, cloud.New(t), "a")...).stop(t)
	must(t, os.CopyFS(fixture, os.DirFS(dir)))
}

func readSecret(t *testing.T, dir, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, name))
	must(t, err)
	return strings.TrimSpace(string(text))
}
