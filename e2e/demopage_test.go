//go:build e2e

package e2e

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The page of a balancer ends a comet that lets itself be killed, and says so where one does not. Without --demo-page the
// paths are those of the comets.
func TestDemoPageKillsAComet(t *testing.T) {
	t.Parallel()
	c := cloud.New(t)
	willing, firm, silent := c.Comet("willing", "--demo-kill"), c.Comet("firm"), c.Comet("silent", "--demo-kill")
	front, plain := c.Balancer("front", "--demo-page"), c.Balancer("plain")
	front.Covers(willing, firm, silent)
	plain.Covers(willing, firm)
	ask := func(b *cloud.Balancer, method, path string) (int, string) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), method, "http://"+b.Listen+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		return resp.StatusCode, string(body)
	}
	if status, page := ask(front, http.MethodGet, "/"); status != http.StatusOK || !strings.Contains(page, "<h1>Halley</h1>") {
		t.Errorf("the page: %d %.100s", status, page)
	}
	for _, path := range []string{"/", "/demo/state"} {
		if status, text := ask(plain, http.MethodGet, path); status != http.StatusNotFound || !strings.Contains(text, "nothing here") {
			t.Errorf("%s without --demo-page: %d %.100s", path, status, text)
		}
	}
	if status, why := ask(front, http.MethodPost, "/demo/comets/firm/kill"); status != http.StatusConflict || !strings.Contains(why, "--demo-kill") {
		t.Errorf("of a comet that does not let itself be killed: %d %s", status, why)
	}
	// Like a comet whose address has disappeared with its container, a frozen one refuses no connection.
	silent.Freeze()
	if status, why := ask(front, http.MethodPost, "/demo/comets/silent/kill"); status != http.StatusNoContent {
		t.Errorf("of a comet that falls silent: %d %s", status, why)
	}
	silent.Kill()
	if status, why := ask(front, http.MethodPost, "/demo/comets/willing/kill"); status != http.StatusNoContent {
		t.Errorf("%d %s", status, why)
	}
	if code := willing.Wait(proc.Patience); code != 137 {
		t.Errorf("it ended with %d", code)
	}
	if status, why := ask(front, http.MethodPost, "/demo/comets/willing/start"); status != http.StatusConflict {
		t.Errorf("start: %d %s", status, why)
	}
}

// A rebalancing can move the page's own clients, also after drains have moved their sessions.
func TestRebalancingEvensOutTheClientsOfTheDemoPage(t *testing.T) {
	proc.Repeats(t, "TestSessionsContinue of package moves")
	proc.NeedMachine(t)
	const clients = 30
	c := cloud.New(t)
	comets := c.Comets(3)
	b := c.Balancer("balancer", "--demo-page", "--slow-start", "0s")
	resp, err := http.Post(fmt.Sprint("http://", b.Listen, "/demo/clients?more=", clients), "", nil)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	testenv.Until(t, proc.Patience, "the clients are there", func() bool {
		return comets[0].Sessions()+comets[1].Sessions()+comets[2].Sessions() > clients
	})
	for _, command := range []string{
		"drain comet-3 --wait", "undrain comet-3", // so that every session has moved by the end
		"drain comet-1 --wait", "drain comet-2 --wait", "undrain comet-1", "undrain comet-2", "rebalance --wait",
	} {
		p := proc.Start(t, proc.Spec{Name: command, Path: proc.Program(t, "balancer"), Args: append(strings.Fields(command), "--admin", b.Admin)})
		if status := p.Wait(2 * proc.Patience); status != 0 {
			t.Fatalf("%s: got the exit status %d, want 0", command, status)
		}
	}
}
