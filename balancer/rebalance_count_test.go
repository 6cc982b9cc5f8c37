package balancer

import (
	"io"
	"net/http"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestCensusCountsAClientOnceThroughoutItsPoll(t *testing.T) {
	t.Parallel()
	const accepted = `{"channel":"/meta/connect","successful":true}]`
	for name, c := range map[string]struct {
		rest      string // of the second response
		wantAfter int
	}{
		"accepted":     {accepted, 1},
		"session lost": {`{"channel":"/meta/connect","successful":false,"error":"402::session_unknown"}]`, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				parts := make(chan string, 2)
				server := newFakeComet(t, "a", func(w http.ResponseWriter, _ *http.Request) {
					io.WriteString(w, <-parts)
					w.(http.Flusher).Flush()
					io.WriteString(w, <-parts)
				})
				defer close(parts)
				b := startWithComets(t, quickConfig(), server)
				comet, cs := b.comet(server), newCensus()
				b.drains.rebalancer.census.Store(cs)
				b.drains.movesRunning.Add(1)
				wantCount := func(when string, want int) {
					t.Helper()
					if got, _ := cs.countPollers(comet); got != want {
						t.Errorf("%s: got %d clients, want %d", when, got, want)
					}
				}
				results := make(chan error, 1)
				poll := func() {
					_, err := b.do(http.MethodPost, "/cometd", connectBody("1", "s"), b.cookieOf(server))
					results <- err
				}
				finish := func(rest string) {
					t.Helper()
					parts <- rest
					if err := <-results; err != nil {
						t.Fatal(err)
					}
				}

				go poll()
				parts <- "["
				finish(accepted)
				wantCount("between two polls", 1)

				go poll()
				b.until("the poll is held", func() bool { return comet.Load.Held.Load() == 1 })
				wantCount("while the poll is held", 1)

				parts <- "["
				b.until("the response has begun", func() bool { return comet.Load.Held.Load() == 0 })
				wantCount("while the response is relayed", 1)

				finish(c.rest)
				wantCount("after the response", c.wantAfter)
			})
		})
	}
}
