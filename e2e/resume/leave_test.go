//go:build e2e

package resume

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A tab that is closed or left delivers its last publishes, and its user leaves presence without waiting for the session
// to expire.
func TestLeavingAPage(t *testing.T) {
	proc.Slow(t)
	t.Parallel()
	peer.Need(t, "browser")
	chromium, err := testenv.Browser()
	if err != nil {
		t.Fatal(err)
	}
	root, err := proc.Root()
	if err != nil {
		t.Fatal(err)
	}
	proc.KeepsInterfaces(t)
	c := cloud.New(t)
	c.APIToken = strings.Repeat("t", 40)
	secret, port := strings.Repeat("s", 40), testenv.Port(t)
	comet := c.Comet("comet", "--jwt-secret-file", c.File("secret", secret), "--anonymous",
		"--presence-channels", "/rooms/*", "--origins", "http://127.0.0.1:"+port,
		"--rules-file", c.File("rules.yaml", "rules: [{channel: /**, allow: [subscribe, publish], who: authenticated}]"))
	browser := proc.Start(t, proc.Spec{
		Name: "browser", Path: "node",
		Args: []string{filepath.Join(root, "testdata/clients/browser/rooms/leave.mjs"), comet.URL(), port},
		Env:  []string{"CHROMIUM=" + chromium, "SECRET=" + secret, "API_TOKEN=" + c.APIToken},
	})
	if status := browser.Wait(6 * proc.Patience); status != 0 {
		t.Errorf("the browser's script has failed with status %d", status)
	}
}
