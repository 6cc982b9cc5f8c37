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
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The reader of docs/application.md gets a room and private messages, and misses nothing while the comet is replaced by a
// cloud, a comet is killed, and tokens expire. So does the page of docs/reference/other-clients.md, which is opened during an outage.
func TestApplication(t *testing.T) {
	t.Parallel()
	a := newApplication(t)
	a.do("## Connect and subscribe")
	single := a.do("## Start a comet")[0]
	a.serves("127.0.0.1:8080/cometd/halley.js")
	backend := a.do("## Send a token")[0]
	a.serves("127.0.0.1:8000/token")
	ours := browse(t, a.here("http://127.0.0.1:8000"))
	ours.shows("here: ann", 1)
	ours.enter("hello")
	ours.shows("ann: hello", 1)
	a.do("## Publish")
	ours.shows("notice: hello from curl", 1)
	ours.shows("inbox: hello from Python", 1)
	rooms := open(t, "reference/rooms.md", a.net)
	a.doBlocks(rooms.blocks("## Reach a single user"))
	ours.shows("inbox: hello from Node", 1)
	if found := a.lookUp(); !strings.Contains(found, "/inbox/ann") {
		t.Errorf("comet user does not show the subscription:\n%s", found)
	}
	ours.enter("reload")
	ours.shows("ann: hello", 2)
	ours.enter("second", "third")
	ours.shows("ann: second", 1)
	ours.shows("publish_limit", 1)

	single.Stop(proc.Patience)
	theirs := a.openWithCometD()
	theirs.shows("failed", 2)
	cloud := a.do("## Survive the loss")
	theirs.shows("subscribed", 1)
	proc.Until(t, proc.Patience, "both comets have the store", func() error {
		if !strings.Contains(cloud[1].Log(), "store reached") || !strings.Contains(cloud[2].Log(), "store reached") {
			return errors.New("not yet")
		}
		return nil
	})
	a.succeeds("python3 publish.py")
	ours.shows("inbox: hello from Python", 2)
	theirs.shows("inbox: hello from Python", 1)

	// From now on, tokens last 3 s. The second kill takes whoever the first has spared.
	backend.Kill()
	a.changes = append(a.changes, "+ 600", "+ 3")
	backend = a.do("## Send a token")[0]
	a.serves("127.0.0.1:8000/token")
	theirs.shows("renewed", theirs.count("renewed")+2) // one may still come from the old backend
	subscribed := theirs.count("subscribed")
	cloud[1].Kill()
	startOfA := regexp.MustCompile(`(comet .* --name a .*) &`).FindStringSubmatch(a.blocks("## Survive the loss")[0])[1]
	a.run(startOfA+" --join 127.0.0.1:7948", a.env...)
	a.serves("127.0.0.1:8081/cometd/halley.js")
	cloud[2].Kill()
	theirs.shows("subscribed", subscribed+2) // a token has expired

	// Without the backend, the pages are left with expired tokens, and have no session when this is published.
	refused := theirs.count("refused")
	backend.Kill()
	theirs.shows("refused", refused+1)
	proc.Until(t, proc.Patience, "Ann has no session", func() error {
		if found := a.run(strings.TrimSpace(a.blocks("## When a user gets no")[0]), a.env...); found.Wait(proc.Patience) == 0 &&
			strings.Contains(found.Log(), "/inbox/ann") {
			return errors.New(found.Log())
		}
		return nil
	})
	a.succeeds("node publish.mjs")
	a.changes = a.changes[:len(a.changes)-2]
	a.do("## Send a token")
	ours.shows("inbox: hello from Node", 2)
	theirs.shows("inbox: hello from Node", 1)

	a.doBlocks(rooms.blocks("## Build a room"))
	ours.shows("removed", 1)
	ours.hasShown(map[string]int{"notice:": 1, "inbox:": 4, "ann: ": 3, "are lost": 0, "uncaught": 0})
	theirs.hasShown(map[string]int{"inbox:": 2, "are lost": 0, "uncaught": 0})
}

// application is what the reader has built.
type application struct {
	*page
	changes []string // replacements in the files: the port, shorter times and a lower limit
	env     []string
}

func newApplication(t *testing.T) *application {
	t.Helper()
	for _, program := range []string{"curl", "openssl"} {
		testenv.Need(t, program)
	}
	_, err := exec.LookPath("python3")
	testenv.Lacks(t, "python", err)
	peer.Need(t, "browser")
	a := &application{page: open(t, "application.md", "27"), env: []string{apiToken}}
	host, port, _ := strings.Cut(a.here("127.0.0.1:8000"), ":")
	a.changes = []string{
		`"127.0.0.1", 8000`, fmt.Sprintf("%q, %s", host, port),
		"rules-file:", "jwt-leeway: 0s\nallowed-transports: [websocket, long-polling]\nrules-file:",
		"messages: 30, bytes: 30000, per: 1m", "messages: 2, bytes: 30000, per: 1h",
	}
	if err := os.Mkdir(filepath.Join(a.dir, "public"), 0o700); err != nil {
		t.Fatal(err)
	}
	return a
}

// openWithCometD opens the page of docs/reference/other-clients.md. It gets halley.js from the backend, as it might from a cache.
func (a *application) openWithCometD() *browser {
	a.tb.Helper()
	peer.Need(a.tb, "node9")
	root, err := proc.Root()
	if err != nil {
		a.tb.Fatal(err)
	}
	// The first stands for npm install, with the version that the other tests use.
	for to, from := range map[string]string{"node_modules": "testdata/clients/node9/node_modules", "halley.js": "comet/js/halley.js"} {
		if err := os.Symlink(filepath.Join(root, from), filepath.Join(a.dir, "public", to)); err != nil {
			a.tb.Fatal(err)
		}
	}
	other := &application{page: open(a.tb, "reference/other-clients.md", a.net), changes: []string{
		a.here("http://127.0.0.1:8080/cometd/halley.js"), "/halley.js",
		"setInterval(renew, 60_000)", `setInterval(() => renew().then(() => show('renewed'), () => {}), 300);
			cometd.addListener('/meta/handshake', (reply) => reply.successful || show('failed'))`,
	}}
	other.dir, other.moved = a.dir, a.moved
	other.do("## Connect and subscribe")
	return browse(a.tb, a.here("http://127.0.0.1:8000/cometd.html"))
}

// These stand for the variables that the reader exports.
const (
	apiToken      = "HALLEY_API_TOKEN=0123456789abcdef0123456789abcdef"
	oortSecret    = "HALLEY_OORT_SECRET=0123456789abcdef"
	backendSecret = "HALLEY_BACKEND_SECRET=whsec_0123456789abcdef0123456789abcdef"
)

// fileName is the comment that a file begins with.
var fileName = regexp.MustCompile(`^(?:#|//|<!--) (\S+\.\w+)(?: -->)?\n`)

// do writes the files and runs the commands below a heading. It returns the programs that go on in the background.
func (a *application) do(heading string) []*proc.Process {
	a.tb.Helper()
	return a.doBlocks(a.blocks(heading))
}

// doBlocks is do for chosen blocks.
func (a *application) doBlocks(blocks []string) (running []*proc.Process) {
	a.tb.Helper()
	for _, block := range blocks {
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
			case strings.HasPrefix(command, "export HALLEY_OORT_SECRET="):
				a.env = append(a.env, oortSecret)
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
