//go:build e2e

package pages

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/crowd/chaos"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const realPageHeading = "## Test a real page"

// withPageScript saves the manual's script beside its library. The browser keeps its profile in the folder that is returned.
func withPageScript(t *testing.T) (a *application, profiles string) {
	t.Helper()
	peer.Need(t, "browser")
	proc.KeepsInterfaces(t)
	browser, _ := testenv.Browser()
	profiles = filepath.Dir(testenv.SocketPath(t)) // Chromium puts a socket there.
	a = &application{page: open(t, "reference/tools.md", "0"), env: []string{"CHROMIUM=" + browser, "TMPDIR=" + profiles}}
	script := strings.TrimSpace(a.blocks(realPageHeading)[0])
	project, _ := filepath.Abs("../../testdata/clients/browser")
	if linted, err := os.ReadFile(filepath.Join(project, "page.mjs")); !strings.Contains(string(linted), script) {
		t.Fatalf("the manual's script differs from page.mjs in %s: %v", project, err)
	}
	if err := errors.Join(
		os.WriteFile(filepath.Join(a.dir, "page.mjs"), []byte(script), 0o600),
		os.Symlink(filepath.Join(project, "node_modules"), filepath.Join(a.dir, "node_modules")),
	); err != nil {
		t.Fatal(err)
	}
	return a, profiles
}

func TestFailoverOfTheDemoPage(t *testing.T) {
	proc.Slow(t)
	proc.NeedMachine(t)
	testenv.Need(t, "curl")
	a, _ := withPageScript(t)
	a.startDemo("balancer demo")
	a.file("# test.sh\n" + a.blocks(realPageHeading)[1])
	tool := a.run(a.shell()+" test.sh", a.env...)
	if status := tool.Wait(3 * proc.Patience); status != 0 {
		t.Errorf("got status %d, want 0", status)
	}
}

// redrawingPage uses CometD's client, and redraws its whole list for each message. With ?faulty, it shows its fifth message
// twice, and subscribes only after its first handshake.
const redrawingPage = `<!doctype html><ul></ul><script type="module">
import {CometD} from '/cometd/cometd.js';
const cometd = new CometD(), messages = [], isFaulty = location.search === '?faulty';
let handshakes = 0;
function show({data}) {
  messages.push(data);
  if (isFaulty && data.includes('-0-4-')) messages.push(data);
  document.querySelector('ul').innerHTML = messages.map((text) => '<li>' + text).join('');
}
cometd.addListener('/meta/handshake', ({successful}) => {
  if (successful && (++handshakes === 1 || !isFaulty)) cometd.subscribe('/news', show);
});
cometd.init(%q);
</script>`

// Both pages begin at the server that is killed, because the other is a backup.
func TestChaosJudgesRealPages(t *testing.T) {
	proc.Slow(t)
	proc.NeedMachine(t)
	a, profiles := withPageScript(t)
	peer.Need(t, "node9")
	files := http.NewServeMux()
	site := httptest.NewServer(files)
	defer site.Close()
	c := cloud.New(t)
	comets := c.Comets(2, "--origins", site.URL)
	b := c.StaticBalancer("balancer", []string{"http://" + comets[0].Listen, "http://" + comets[1].Listen + " backup"})
	files.Handle("/cometd/", http.FileServer(http.Dir("../../testdata/clients/node9/node_modules")))
	files.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, redrawingPage, b.URL()) })

	var output strings.Builder
	comet := proc.Program(t, "comet")
	tool := proc.Start(t, proc.Spec{Name: "chaos", Path: comet, Dir: a.dir, Env: a.env, OnLine: func(line string) { output.WriteString(line) }, Args: []string{
		"chaos", b.URL(), "--json", "--clients=6", "--channel=/news", "--rooms=1", "--rate=10", "--duration=6s", "--settle=0", "--grace=3s", "--late=10s",
		"--at", "2s", fmt.Sprint("kill -9 ", comets[0].PID()), "--publish-with", fmt.Sprintf("'%s' pub %s", comet, comets[1].URL()),
		"--subscribe-with", "node page.mjs " + site.URL, "--subscribe-with", "node page.mjs '" + site.URL + "?faulty'",
	}})
	status := tool.Wait(3 * proc.Patience)
	var r chaos.Report
	if err := json.Unmarshal([]byte(output.String()), &r); err != nil || status != 1 || len(r.Total.Groups) != 4 {
		t.Fatalf("got status %d, the error %v and the groups %+v, want 1 and four groups", status, err, r.Total.Groups)
	}
	if sound := r.Total.Groups[2]; sound.Clients != 1 || sound.Doubled != 0 || r.RealClients[0].Failure != "" {
		t.Errorf("the sound page got %+v and %+v, want no duplicate and no failure", sound, r.RealClients[0])
	}
	if faulty := r.Total.Groups[3]; faulty.Doubled != 1 || !strings.Contains(r.RealClients[1].Failure, "subscribes again") {
		t.Errorf("the faulty page got %+v and %+v, want one duplicate and its deafness", faulty, r.RealClients[1])
	}
	if left, _ := filepath.Glob(filepath.Join(profiles, "playwright*")); len(left) > 0 {
		t.Errorf("the browsers have left %v behind", left)
	}
}
