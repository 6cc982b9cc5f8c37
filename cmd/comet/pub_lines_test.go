package main

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd/crowdtest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const threeLines = "/a 1\n/a 2\n/a 3"

// attemptLog has the data of each publish that a server has seen.
type attemptLog struct {
	mu   sync.Mutex
	data string
}

// add reports whether this is the first attempt at the second line.
func (l *attemptLog) add(data bayeux.RawJSON) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.data += string(data)
	return l.data == "12"
}

func (l *attemptLog) expect(t *testing.T, c *command, attempts string, status int) {
	t.Helper()
	got := c.wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	if got != status || l.data != attempts || strings.Contains(c.stderr.String(), "line 2") != (status != 0) {
		t.Errorf("got status %d, the attempts %s and %q; want %d, %s and the number of a line that has failed", got, l.data, c.stderr, status, attempts)
	}
}

func TestPubRepeatsALineOnlyIfThatMakesNoDuplicate(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		input, failure, attempts string
		status                   int
	}{
		"lost session": {failure: "402::session_unknown", attempts: "1223"},
		"no comet":     {failure: "503::no_comet", attempts: "1223"},
		"lost comet":   {failure: "502::comet_lost", attempts: "123", status: 3},
		"denied":       {failure: "403::denied", attempts: "12", status: 1},
		"Windows":      {input: "\ufeff/a 1\r\n\r\n/a\t 2\r\n", attempts: "12"},
		"invalid JSON": {input: "/a 1\n/a hello\n/a 3", attempts: "1", status: 2},
		"reserved":     {input: "/a 1\n/meta/disconnect 2", attempts: "1", status: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				var log attemptLog
				server := crowdtest.New(t)
				server.Refuse = func(_ string, _ int, m *bayeux.Message) string {
					if m.Channel == "/a" && log.add(m.Data) {
						return c.failure
					}
					return ""
				}
				log.expect(t, start(t, nil, strings.NewReader(cmp.Or(c.input, threeLines)), "pub", server.URL), c.attempts, c.status)
			})
		})
	}
}

func TestPubRepeatsALineThroughTheAPI(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		isDurable      bool
		failure        int
		code, attempts string
		status         int
	}{
		"no comet":            {false, 503, "no_comet", "1223", 0},
		"a proxy's 503":       {false, 503, "", "123", 3},
		"lost comet":          {false, 502, "comet_lost", "123", 3},
		"lost comet, durable": {true, 502, "comet_lost", "1223", 0},
		"wrong token":         {true, 401, "unauthorized", "12", 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				var log attemptLog
				var seen sync.Map
				expectSame := func(about any, value string) {
					if first, _ := seen.LoadOrStore(about, value); first != value {
						t.Errorf("%v: got %s, want %s again", about, value, first)
					}
				}
				server := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					body, _ := io.ReadAll(r.Body)
					data, key := bayeux.RawJSON(body).Field("data"), r.Header.Get("Idempotency-Key")
					expectSame("the connection", r.RemoteAddr)
					if c.isDurable {
						expectSame(data, key)
						expectSame(key, string(data))
					}
					code := c.code
					if key != "" && !c.isDurable {
						code = "not_durable"
						w.WriteHeader(http.StatusBadRequest)
					} else if log.add(data) {
						w.WriteHeader(c.failure)
					}
					fmt.Fprintf(w, `{"error":%q}`, code)
				}))
				log.expect(t, start(t, []string{"HALLEY_API_TOKEN=t"}, strings.NewReader(threeLines), "pub", "--api", server.URL), c.attempts, c.status)
			})
		})
	}
}

func TestPubWaitsOnceForAServerThatIsGone(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") }))
		pub := func(input io.Reader) *command {
			return start(t, []string{"HALLEY_API_TOKEN=t"}, input, "pub", "--user", "ann", "--timeout", "2s", server.URL)
		}
		input, lines := io.Pipe()
		c := pub(input)
		fmt.Fprintln(lines, "/a 0")
		time.Sleep(5 * time.Second)
		server.Close()
		began := time.Now()
		fmt.Fprint(lines, threeLines)
		lines.Close()
		if status, took := c.wait(), time.Since(began).Round(time.Second); status != 3 || took != 2*time.Second {
			t.Errorf("got status %d after %v, want 3 after 2s", status, took)
		}
		c.says(c.stderr, "3 of 4 lines stayed unconfirmed")
		if status := pub(strings.NewReader(threeLines)).wait(); status != 1 {
			t.Errorf("got status %d without ever reaching a server, want 1", status)
		}
	})
}

func TestLineInUTF16WithoutAMarkIsRefused(t *testing.T) {
	t.Parallel()
	if _, _, err := parseLine("/\x00a\x00 \x001\x00"); err == nil || !strings.Contains(err.Error(), "save it as UTF-8") {
		t.Errorf("got %v, want the advice to save it as UTF-8", err)
	}
}
