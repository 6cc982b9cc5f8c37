//go:build e2e

package pages

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Each request of docs/reference/api.md, run in the page's order, gets the response that the page shows.
func TestAPIExamples(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"curl", "openssl"} {
		testenv.Need(t, program)
	}
	a := &apiReader{application: &application{page: open(t, "reference/api.md", "53"), env: []string{apiToken}}, positions: map[string]string{}}
	setup := a.blocks("## Turn the API on")
	comet := a.doBlocks(setup[:1])[0]
	proc.Until(t, proc.Patience, "the comet has its store", func() error { return contains(comet.Log(), "store reached") })
	a.run("env " + strings.TrimSuffix(strings.TrimSpace(setup[1]), " &"))

	requests := 0
	for _, heading := range regexp.MustCompile(`(?m)^##+ .*\n`).FindAllString(a.text, -1) {
		blocks := a.blocks(strings.TrimSpace(heading))
		for i, block := range blocks {
			if !strings.HasPrefix(block, "curl ") {
				continue
			}
			if i+1 == len(blocks) {
				t.Fatalf("the page shows no response to %s", block)
			}
			requests++
			a.check(block, blocks[i+1])
			if strings.Contains(block, "Idempotency-Key") {
				a.check(block, blocks[i+1])
			}
		}
	}
	if want := strings.Count(a.text, "    curl "); requests != want || want == 0 {
		t.Errorf("got %d requests that were run, want %d", requests, want)
	}
}

// apiReader follows docs/reference/api.md.
type apiReader struct {
	*application
	positions map[string]string // for each position on the page, the position that this run's store has issued
}

var (
	position = regexp.MustCompile(`\b\d{16}\b`)
	// varyingField matches the fields of a response whose values differ from run to run.
	varyingField = regexp.MustCompile(`"(time|id|remote|address|seconds)":("[^"]*"|[\d.]+)`)
)

// check runs a request, and compares its response with the page's.
func (a *apiReader) check(request, response string) {
	a.tb.Helper()
	a.waitForAnn()
	got, want := a.normalize(a.curl(a.withRealPositions(request))), a.normalize(response)
	issued := position.FindAllString(got, -1)
	for i, shown := range position.FindAllString(want, len(issued)) {
		if a.positions[shown] == "" {
			a.positions[shown] = cmp.Or(a.justBeforeKnown(shown), issued[i])
		}
	}
	if want = a.here(a.withRealPositions(want)); got != want {
		a.tb.Errorf("%sgot  %s\nwant %s", request, got, want)
	}
}

// justBeforeKnown returns this run's value for a number of the page that is one less than a known position, or nothing.
func (a *apiReader) justBeforeKnown(shown string) string {
	n, _ := strconv.ParseUint(shown, 10, 64) // It has 16 digits.
	known, err := strconv.ParseUint(a.positions[fmt.Sprint(n+1)], 10, 64)
	if err != nil {
		return ""
	}
	return fmt.Sprint(known - 1)
}

// waitForAnn waits until the page's client is subscribed and idle. It needs a new session after each DELETE.
func (a *apiReader) waitForAnn() {
	a.tb.Helper()
	lookUp := a.blocks("## Look up a user")[0]
	idle := regexp.MustCompile(`^{"count":1,.*"state":"connected".*"held":true,"queue":0,"queueBytes":0,"subscriptions":1,`)
	proc.Until(a.tb, proc.Patience, "Ann is subscribed", func() error {
		if got := a.curl(lookUp); !idle.MatchString(got) {
			return fmt.Errorf("got %s, want %s", got, idle)
		}
		return nil
	})
}

// curl runs a request without curl's progress meter.
func (a *apiReader) curl(request string) string {
	a.tb.Helper()
	return a.succeeds(strings.Replace(strings.TrimSpace(request), "curl ", "curl -sS ", 1))
}

func (a *apiReader) withRealPositions(text string) string {
	return position.ReplaceAllStringFunc(text, func(shown string) string {
		if issued, ok := a.positions[shown]; ok {
			return issued
		}
		return shown
	})
}

func (a *apiReader) normalize(response string) string {
	a.tb.Helper()
	var compact bytes.Buffer
	if err := json.Compact(&compact, []byte(response)); err != nil {
		a.tb.Fatalf("%v in %s", err, response)
	}
	return varyingField.ReplaceAllString(compact.String(), `"$1":…`)
}
