package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A comet of a running balancer is drained and undrained by the commands, as status
// tells.
func TestDrainAndUndrain(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		comet := func() *httptest.Server {
			return testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				io.WriteString(w, `[{"id":"1","channel":"/meta/connect","successful":false,"error":"402::session_unknown"}]`)
			}))
		}
		first := comet()
		one, two := first.URL, comet().URL
		file := filepath.Join(t.TempDir(), "ports")
		c := start(t, nil, "--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--port-file", file, "--comets", one+" name=java-1,"+two, "--drain-time", "3s")
		ports := awaitPorts(t, c, file)
		await(t, "it is ready", func() bool { return status(t, "http://"+ports.Admin+"/readyz") == 200 })
		call := func(args ...string) (int, string, string) {
			return runProgram(t, nil, append(args, "--admin", ports.Admin)...)
		}
		for _, c := range []struct {
			args   string
			status int
			out    string // what is printed, in part
			said   string
		}{
			{"drain nobody", 1, "", "no comet has that name; known comets: "},
			{"undrain nobody", 1, "", "java-1"},
			{"drain 127.0.0.1", 1, "", "the name matches several comets: "},
			{"drain", 2, "", "too few arguments"},
			{"drain a b", 2, "", "unexpected argument"},
			{"drain --wait " + one, 0, "clients moved: 0 (forced: 0), polls left: 0, WebSockets left: 0", ""},
			{"status", 0, "done, 0 moved", ""},
			{"status --json", 0, `"state": "draining"`, ""},
			{"drain " + two, 1, "", "no other comet accepts new sessions"},
			{"drain --force " + two[strings.LastIndexByte(two, ':'):], 0, "", ""},
			{"undrain " + strings.TrimPrefix(two, "http://"), 0, "", ""},
			{"undrain java-1", 0, "", ""},
			{"undrain " + one, 0, "", ""},
		} {
			got, out, said := call(strings.Fields(c.args)...)
			if got != c.status || !strings.Contains(out, c.out) || !strings.Contains(said, c.said) {
				t.Errorf("%s: status %d, printed %q, said %q", c.args, got, out, said)
			}
		}
		if _, out, _ := call("status"); strings.Contains(out, "draining") {
			t.Errorf("undrained:\n%s", out)
		}
		// A drain is also shown while its comet is down.
		if got, _, said := call("drain", one); got != 0 {
			t.Errorf("drain: status %d, said %q", got, said)
		}
		first.Close()
		await(t, "status tells that its drain is pending", func() bool {
			_, out, _ := call("status")
			return strings.Contains(out, "pending") && strings.Contains(out, "\nWhen \"java-1\" is back, it will get no new sessions: drained_by_admin\n")
		})
		if got := strings.TrimSpace(get(t, "http://"+ports.Admin+"/absent-drains")); got != "[]" {
			t.Errorf("got the absent drains %s, want [], since the server is still listed", got)
		}
		resp, err := newHTTPClient(t).Post(fmt.Sprintf("http://%s/comets/x/drain?forse=true", ports.Admin), "", nil)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusBadRequest {
			t.Errorf("a misspelt parameter: %d", resp.StatusCode)
		}
		if got := c.end(t); got != cli.ExitDone {
			t.Errorf("status %d: %s", got, c.stderr.String())
		}
	})
}

func TestWaitPrintsOnlyChangesOfTheProgress(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		steps := []string{`"polls":1`, `"polls":1`, `"polls":2`, `"polls":2`, `"polls":3,"done":true`} // These are the moved clients.
		var asked atomic.Int64
		server := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/balancers" {
				io.WriteString(w, "[]")
				return
			}
			fmt.Fprintf(w, `[{"name":"a","state":"draining","drain":{%s}}]`, steps[min(int(asked.Add(1)), len(steps))-1])
		}))
		const line = "clients moved: %d (forced: 0), polls left: 0, WebSockets left: 0\n"
		want := fmt.Sprintf(line+line+line, 1, 2, 3)
		if status, out, said := runProgram(t, nil, "drain", "a", "--wait", "--admin", server.Listener.Addr().String()); status != 0 || out != want {
			t.Errorf("got the status %d, %q and %q, want 0 and %q", status, out, said, want)
		}
	})
}

func TestWaitFailsIfTheDrainIsStillPausedAtDrainTime(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		held := make(chan struct{})
		only := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "a-user") {
				close(held)
				<-r.Context().Done()
			}
			io.WriteString(w, `[{"id":"1","channel":"/meta/connect","successful":false,"error":"402::session_unknown"}]`)
		}))
		file := filepath.Join(t.TempDir(), "ports")
		c := start(t, nil, "--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--port-file", file, "--comets", only.URL+" name=only", "--drain-time", "1s")
		ports := awaitPorts(t, c, file)
		poll := testenv.Dial(t, ports.Listen)
		const connect = `[{"id":"1","channel":"/meta/connect","clientId":"a-user"}]`
		fmt.Fprintf(poll, "POST /cometd HTTP/1.1\r\nHost: site\r\nContent-Length: %d\r\n\r\n%s", len(connect), connect)
		<-held

		got, out, said := runProgram(t, nil, "drain", "--force", "--wait", "only", "--admin", ports.Admin)
		if got != 1 || !strings.Contains(out, "paused: No other server lets users in.") || !strings.Contains(said, "still paused") {
			t.Errorf("got the status %d, %q and %q, want 1 and the reason for the pause", got, out, said)
		}
		if _, out, _ := runProgram(t, nil, "status", "--admin", ports.Admin); !strings.Contains(out, `The drain of comet "only" is paused.`) {
			t.Errorf("the status does not show the pause:\n%s", out)
		}
	})
}

func TestPollsThatComeAndGoAreNoProgress(t *testing.T) {
	t.Parallel()
	steps := []balancer.DrainProgress{{Polls: 8}, {Polls: 7}, {Polls: 8}, {Polls: 7}, {Polls: 7, Moved: 1}, {Polls: 8, Moved: 1}, {Moved: 1, Done: true}}
	for keep, printed := range map[bool][]int{false: {0, 4, 6}, true: {0, 1, 4, 6}} {
		var got, want strings.Builder
		printer := progressPrinter{w: &got, keepsClients: keep}
		for _, p := range steps {
			printer.print(p)
		}
		for _, i := range printed {
			want.WriteString(formatProgress(steps[i]) + "\n")
		}
		if got.String() != want.String() {
			t.Errorf("with keep=%v, got\n%swant\n%s", keep, &got, &want)
		}
	}
}
