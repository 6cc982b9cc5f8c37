//go:build e2e

package docker

import (
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

// checkOldEnv starts the balancer and the store with a .env of 0.1.0, which has no admin token, and then makes one as the docs say.
func (p *project) checkOldEnv() {
	t := p.t
	t.Helper()
	keys := "HALLEY_CLUSTER_KEY=" + strings.Repeat("A", 43) + "=\nHALLEY_OORT_SECRET=" + strings.Repeat("a", 64) + "\n"
	if err := os.WriteFile(filepath.Join(p.dir, ".env"), []byte(keys), 0o600); err != nil {
		t.Fatal(err)
	}
	p.env = slices.DeleteFunc(p.env, func(e string) bool { return strings.HasPrefix(e, "HALLEY_ADMIN_PORT=") })
	p.up("--no-build", "balancer", "store")
	proc.Until(t, proc.Patience, "the store runs on its old volume", func() error {
		_, err := p.compose("exec", "-T", "store", "/comet", "store-health")
		return err
	})
	proc.Until(t, proc.Patience, "the page is served without an admin token", func() error {
		res, err := http.Get("http://127.0.0.1:" + p.port + "/")
		if err != nil {
			return err
		}
		defer res.Body.Close()
		if res.StatusCode != http.StatusOK {
			return errors.New(res.Status)
		}
		return nil
	})

	page, err := os.ReadFile("../../docs/deploy.md")
	if err != nil {
		t.Fatal(err)
	}
	add := exec.Command("sh", "-c", string(regexp.MustCompile(`\(echo HALLEY_CLUSTER_KEY=.*> \.env`).Find(page)))
	add.Dir = p.dir
	if out, err := add.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v: %s", add, err, out)
	}
	config, err := p.compose("config") // not up, because 9090 may be taken here
	for _, want := range []string{`HALLEY_ADMIN_TOKEN: ['"]?[0-9a-f]{32}`, `127.0.0.1:9090:9090|published: "9090"`} {
		if err != nil || !regexp.MustCompile(want).MatchString(config) {
			t.Errorf("after %v, the configuration lacks %s: %v\n%s", add, want, err, config)
		}
	}
}
