//go:build e2e

package pages

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The reader of docs/application.md gets a private message, and misses nothing of the inbox while the comet is replaced
// by a cloud, a comet is killed, and tokens expire.
func TestApplication(t *testing.T) {
	t.Parallel()
	a := newApplication(t)
	single := a.do("## Start a comet")[0]
	a.serves("127.0.0.1:8080/cometd/halley.js")
	backend := a.do("## Make tokens")[0]
	a.serves("127.0.0.1:8000/token")
	presence := a.blocks("## Show who is there")
	a.changes = append(a.changes, "if (reply.successful) {\n", "if (reply.successful) {\n"+presence[0])
	a.do("## Connect and subscribe")
	peer.ReadPage(t, a.here("http://127.0.0.1:8000"), a.add)
	a.shows("subscribed", 1)
	a.do("## Publish")
	a.shows("notice: hello from curl", 1)
	a.shows("inbox: hello from Python", 1)
	a.shows("inbox: hello from Node", 1)
	proc.Until(t, proc.Patience, "the page shows that Ann is present", func() error {
		// The first list may be older than her subscribe.
		if a.count(`presence: {"users":["ann"],"count":1}`)+a.count(`presence: {"joined":["ann"],"left":[],"count":1}`) == 0 {
			return errors.New("not yet")
		}
		return nil
	})
	if found := a.succeeds(strings.TrimSpace(presence[1])); !strings.Contains(found, `"users":["ann"]`) {
		t.Errorf("the API does not show Ann as present:\n%s", found)
	}
	if found := a.lookUp(); !strings.Contains(found, "/inbox/ann") {
		t.Errorf("comet user does not show the subscription:\n%s", found)
	}

	single.Stop(proc.Patience)
	cloud := a.do("## Survive the loss")
	a.shows("subscribed", 2)
	proc.Until(t, proc.Patience, "both comets have the store", func() error {
		if !strings.Contains(cloud[1].Log(), "store reached") || !strings.Contains(cloud[2].Log(), "store reached") {
			return errors.New("not yet")
		}
		return nil
	})

	// From now on, tokens last 3 s.
	backend.Kill()
	a.changes = append(a.changes, "+ 600", "+ 3")
	backend = a.do("## Make tokens")[0]
	a.serves("127.0.0.1:8000/token")
	a.shows("renewed", a.count("renewed")+2) // one may still come from the old backend
	if strings.Contains(a.lookUp(), a.here("127.0.0.1:8082")) {
		cloud[2].Kill()
	} else {
		cloud[1].Kill()
	}
	a.shows("subscribed", 3)
	a.succeeds("python3 publish.py")
	a.shows("inbox: hello from Python", 2)
	a.shows("subscribed", a.count("subscribed")+1) // the token has expired

	// Without the backend, the page is left with an expired token, and has no session when this is published.
	refused := a.count("refused")
	backend.Kill()
	a.shows("refused", refused+1)
	a.succeeds("node publish.mjs")
	a.do("## Make tokens")
	a.shows("inbox: hello from Node", 2)

	for item, want := range map[string]int{"notice:": 1, "inbox:": 4, "gap:": 0} {
		if got := a.count(item); got != want {
			t.Errorf("the page shows %q %d times, want %d", item, got, want)
		}
	}
}

// application is what the reader has built.
type application struct {
	*page
	changes []string // replacements in the files: the port, and shorter times
	env     []string
	mu      sync.Mutex
	items   []string // what the browser shows
}

func newApplication(t *testing.T) *application {
	t.Helper()
	for _, program := range []string{"curl", "openssl"} {
		testenv.Need(t, program)
	}
	_, err := exec.LookPath("python3")
	testenv.Lacks(t, "python", err)
	peer.Need(t, "browser")
	peer.Need(t, "node9")
	a := &application{page: open(t, "application.md", "27"), env: []string{apiToken}}
	host, port, _ := strings.Cut(a.here("127.0.0.1:8000"), ":")
	a.changes = []string{
		`"127.0.0.1", 8000`, fmt.Sprintf("%q, %s", host, port),
		"setInterval(renew, 60_000)", "setInterval(() => renew().then(() => show('renewed')), 300)",
		"rules-file:", "jwt-leeway: 0s\nrules-file:",
	}
	// This stands for npm install, with the version that the other tests use.
	root, err := proc.Root()
	if err != nil {
		t.Fatal(err)
	}
	library := filepath.Join("node_modules", "cometd")
	if err := os.CopyFS(filepath.Join(a.dir, "public", library), os.DirFS(filepath.Join(root, "testdata", "clients", "node9", library))); err != nil {
		t.Fatal(err)
	}
	return a
}

// These stand for the variables that the reader exports.
const (
	apiToken      = "HALLEY_API_TOKEN=0123456789abcdef0123456789abcdef"
	backendSecret = "HALLEY_BACKEND_SECRET=whsec_0123456789abcdef0123456789abcdef"
)

// fileName is the comment that a file begins with.
var fileName = regexp.MustCompile(`^(?:#|//|<!--) (\S+\.\w+)(?: -->)?\n`)

// do writes the files and runs the commands below a heading. It returns the programs that go on in the background.
func (a *application) do(heading string) (running []*proc.Process) {
	a.tb.Helper()
	for _, block := range a.blocks(heading) {
		if name := fileName.FindStringSubmatch(block); name != nil {
			text := strings.NewReplacer(a.changes...).Replace(a.here(block))
			if err := os.WriteFile(filepath.Join(a.dir, name[1]), []byte(text), 0o600); err != nil {
				a.tb.Fatal(err)
			}
			continue
		}
		for line := range strings.Lines(strings.TrimSpace(strings.ReplaceAll(block, "\\\n", ""))) {
			switch command, background := strings.CutSuffix(strings.TrimSpace(line), " &"); {
			case background:
				running = append(running, a.run(command, a.env...))
			case strings.HasPrefix(command, "export HALLEY_"), command == "npm install --prefix public cometd":
			default:
				a.succeeds(command)
			}
		}
	}
	return running
}

// succeeds runs a command, and returns its output.
func (a *application) succeeds(command string) string {
	a.tb.Helper()
	p := a.run(command, a.env...)
	if status := p.Wait(proc.Patience); status != 0 {
		a.tb.Fatalf("%s: status %d", command, status)
	}
	return p.Log()
}

func (a *application) lookUp() string {
	a.tb.Helper()
	return a.succeeds(strings.TrimSpace(a.blocks("## When a user gets no")[0]))
}

func (a *application) serves(address string) {
	a.tb.Helper()
	client := http.Client{Timeout: proc.Patience}
	proc.Until(a.tb, proc.Patience, address+" is served", func() error {
		answer, err := client.Get("http://" + a.here(address))
		if err != nil {
			return err
		}
		return answer.Body.Close()
	})
}

func (a *application) add(item string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.items = append(a.items, item)
}

// count returns how many items of the page begin so.
func (a *application) count(begin string) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(a.items), func(item string) bool { return !strings.HasPrefix(item, begin) }))
}

func (a *application) shows(item string, times int) {
	a.tb.Helper()
	proc.Until(a.tb, proc.Patience, fmt.Sprintf("the page shows %q %d times", item, times), func() error {
		if n := a.count(item); n < times {
			return fmt.Errorf("only %d times", n)
		}
		return nil
	})
}
