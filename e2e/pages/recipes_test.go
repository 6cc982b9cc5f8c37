//go:build e2e

package pages

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestInboxShowsEachStoredNotificationOnce(t *testing.T) {
	t.Parallel()
	peer.Need(t, "browser")
	r := startRecipes(t, "55")
	r.do("## Notifications")
	page := browse(t, r.here("http://127.0.0.1:8000/inbox.html"))
	page.shows("shipped", 1)
	r.publish("/inbox/ann", `"live"`)
	page.shows("live", 1)

	page.enter("leave")
	page.shows("(left)", 1)
	r.publish("/inbox/ann", `"while away"`)
	page.enter("return")
	page.shows("while away", 1)

	// The saved position has expired by the next visit.
	page.enter("leave")
	page.shows("(left)", 2)
	r.loseStore()
	r.publish("/inbox/ann", `"much later"`)
	page.enter("return")
	page.shows("much later", 1)

	want := []string{"your order has shipped", "live", "(left)", "while away", "(left)", "much later"}
	if got := page.shown(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestServiceSurvivesRestartsAndNoticesAGap(t *testing.T) {
	t.Parallel()
	r := startRecipes(t, "56")
	r.publish("/inbox/ann", `"first"`)
	service := r.do("## A service")[0]
	r.awaitLog(service, "/inbox/ann first")
	r.comet.Kill()
	r.awaitLog(service, "will try again") // It has saved its position by now.
	service.Kill()

	r.startComet()
	r.publish("/inbox/bob", `"second"`)
	service = r.do("## A service")[0]
	r.awaitLog(service, "second")
	r.loseStore()
	r.publish("/inbox/ann", `"third"`)
	r.awaitLog(service, "third")

	got := regexp.MustCompile(`(/inbox/|gap:).*`).FindAllString(service.Log(), -1)
	if want := []string{"/inbox/bob second", "gap: expired", "/inbox/ann third"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTickerKeepsTheHighestVersion(t *testing.T) {
	t.Parallel()
	peer.Need(t, "browser")
	r := startRecipes(t, "57")
	r.changes = []string{"update(await response.json());", "update(await response.json()); show('fetched');"}
	r.do("## A ticker")
	page := browse(t, r.here("http://127.0.0.1:8000/ticker.html"))
	page.shows("fetched", 1)
	r.publish("/price", `{"version":2,"price":200}`)
	page.shows("200", 1)

	// In the second session, the snapshot is older than the last update. In the third, it has an update that the page missed.
	r.comet.Kill()
	r.startComet()
	page.shows("fetched", 2)
	r.comet.Kill()
	r.succeeds(`echo '{"version":3,"price":300}' > public/price.json`)
	r.startComet()
	page.shows("300", 1)
	page.hasShown(map[string]int{"100": 1, "200": 1, "300": 1, "uncaught": 0})
}

// recipes has the comet and the web server of docs/reference/recipes.md.
type recipes struct {
	*application
	comet        *proc.Process
	cometCommand string
}

func startRecipes(t *testing.T, net string) *recipes {
	t.Helper()
	_, err := exec.LookPath("python3")
	testenv.Lacks(t, "python", err)
	r := &recipes{application: &application{page: open(t, "reference/recipes.md", net), env: []string{apiToken}}}
	host, port, _ := strings.Cut(r.here("127.0.0.1:8000"), ":")
	r.text = strings.Replace(r.text, "8000 --bind 127.0.0.1", port+" --bind "+host, 1)
	r.cometCommand = regexp.MustCompile(`comet --listen .*`).FindString(r.text)
	r.comet = r.do("# Recipes")[0]
	r.awaitLog(r.comet, "store reached")
	r.serves("127.0.0.1:8000")
	return r
}

func (r *recipes) startComet() {
	r.tb.Helper()
	r.comet = r.doBlocks([]string{r.cometCommand})[0]
	r.awaitLog(r.comet, "store reached")
}

// loseStore restarts the comet with an empty store, which makes all earlier positions expire.
func (r *recipes) loseStore() {
	r.tb.Helper()
	r.comet.Kill()
	if err := os.RemoveAll(filepath.Join(r.dir, "data")); err != nil {
		r.tb.Fatal(err)
	}
	r.startComet()
}

func (r *recipes) publish(channel, data string) {
	r.tb.Helper()
	r.succeeds(fmt.Sprintf("comet pub --api http://127.0.0.1:8080/cometd %s '%s'", channel, data))
}

func (r *recipes) awaitLog(p *proc.Process, text string) {
	r.tb.Helper()
	proc.Until(r.tb, proc.Patience, "the program has printed "+text, func() error { return contains(p.Log(), text) })
}
