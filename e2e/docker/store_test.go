//go:build e2e

package docker

import (
	"fmt"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// checkStore asserts that a line of the chat outlives the store's container.
func (p *project) checkStore(t *testing.T) {
	p.publishLine(t)
	p.up("--no-build", "--no-deps", "--force-recreate", "store")

	// Comets remember the recent past, so only one that starts now proves that the volume has it.
	id := p.containers("comet")[0]
	docker(t, "restart", id)
	p.checkKeptLine(t, p.Comets()[id])
	p.allHealthy()
}

// checkBackup runs the manual's two commands. The store's container has no shell, and can write only to its volume.
func (p *project) checkBackup(t *testing.T) {
	root, err := proc.Root()
	if err != nil {
		t.Fatal(err)
	}
	command := func(name string) string {
		line := findInFile(t, root+"/docs/reference/compose.md", `(?m)^    (docker compose .* `+name+` .*)$`)
		return strings.Replace(line, "docker compose", strings.Join(p.words, " "), 1)
	}
	p.shell(command("store-backup"))
	if out := p.shell(command("store-restore")); !strings.Contains(out, "The backup is restored") {
		t.Errorf("the restore has printed %q", out)
	}
	p.checkKeptLine(t, p.URL())
}

func (p *project) publishLine(t *testing.T) {
	t.Helper()
	c := wire.New(t, p.URL())
	c.MustHandshake()
	c.MustPublish("/chat/kept", `"before"`)
	c.Disconnect()
}

// checkKeptLine asserts that a new subscriber gets what publishLine has published.
func (p *project) checkKeptLine(t *testing.T, url string) {
	t.Helper()
	c := wire.New(t, url)
	proc.Until(t, proc.Patience, "the comet is back", func() error {
		m, err := c.Handshake()
		if err == nil && !m.Successful {
			err = fmt.Errorf("answered %s", m.Error)
		}
		return err
	})
	c.MustConnect()
	c.Listen()
	const subscribe = `[{"channel":"/meta/subscribe","id":"s","clientId":%q,"subscription":"/chat/kept","ext":{"halley.resume":{"/chat/kept":{"seconds":3600}}}}]`
	answer, err := c.Post(t.Context(), fmt.Sprintf(subscribe, c.ClientID))
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(answer.Body), `"before"`) {
		c.Await(proc.Patience, "/chat/kept", `"before"`)
	}
	c.Disconnect()
}
