//go:build e2e

package pages

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The page of docs/history.md shows the last 20 messages, loads the earlier ones in two steps, and then shows a new one.
func TestPageWithHistory(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "curl")
	_, err := exec.LookPath("python3")
	testenv.Lacks(t, "python", err)
	peer.Need(t, "browser")
	a := &application{page: open(t, "history.md", "54"), env: []string{apiToken}}
	host, port, _ := strings.Cut(a.here("127.0.0.1:8000"), ":")
	a.text = strings.Replace(a.text, "8000 --bind 127.0.0.1", port+" --bind "+host, 1)
	// The browser of the tests can only type, so typing clicks the button.
	a.changes = []string{"<ul>", `<input onchange="document.querySelector('button').click()"><ul>`}

	comet := a.do("## Start a comet")[0]
	proc.Until(t, proc.Patience, "the comet has its store", func() error { return contains(comet.Log(), "store reached") })
	a.do("## Publish some messages")
	a.do("## Write the page")
	a.serves("127.0.0.1:8000")
	page := browse(t, a.here("http://127.0.0.1:8000"))
	page.shows("story", 20)
	page.enter("first click")
	page.shows("story", 40)
	page.enter("second click")
	page.shows("story", 50)
	page.enter("a click on the disabled button")
	a.do("## Add a live message")
	page.shows("breaking news", 1)

	var want []string
	for _, stories := range [][2]int{{31, 50}, {11, 30}, {1, 10}} {
		for n := stories[0]; n <= stories[1]; n++ {
			want = append(want, fmt.Sprint("story ", n))
		}
	}
	want = append(want, "breaking news")
	if got := page.shown(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
