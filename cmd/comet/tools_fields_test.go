package main

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/crowdtest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const testFields = `{"user":"test{n}","ext":{"key":"hush"}}`

// forEachTool runs a test with the arguments of each tool that opens sessions, and how many accounts it uses.
func forEachTool(t *testing.T, test func(t *testing.T, server *crowdtest.Server, args []string, accounts int)) {
	t.Parallel()
	for line, accounts := range map[string]int{
		"health URL --header A:b":                     1,
		"pub URL /a 1 --transport long-polling":       1,
		"pub URL":                                     1,
		"sub URL /a":                                  1,
		"load URL --clients 2 --duration 0 --waves 1": 3,
		"chaos URL --clients 2 --duration 1s --rate 10 --ack all --json": 4,
	} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				server := crowdtest.New(t)
				test(t, server, strings.Fields(strings.Replace(line, "URL", server.URL+"/cometd", 1)), accounts)
			})
		})
	}
}

func TestToolsSendFieldsInMetaMessagesOnly(t *testing.T) {
	forEachTool(t, func(t *testing.T, server *crowdtest.Server, args []string, accounts int) {
		var users sync.Map
		server.Refuse = func(_ string, _ int, m *bayeux.Message) string {
			users.Store(m.Raw.Field("user").Text(), true)
			if isMeta := bayeux.KindOf(m.Channel) == bayeux.Meta; isMeta != (m.ExtField("key") == `"hush"`) {
				t.Errorf("got %s, want the fields in all meta messages and no others", m.Raw)
			}
			return ""
		}
		c := start(t, []string{"HALLEY_FIELDS_FILE=" + written(t, "fields", testFields)}, strings.NewReader("/a 1"), args...)
		time.Sleep(15 * time.Second)
		c.stop()
		for n := range accounts + 2 {
			if _, got := users.Load(fmt.Sprint("test", n)); got != (n >= 1 && n <= accounts) {
				t.Errorf("account %d was used: %t, want the accounts 1 to %d", n, got, accounts)
			}
		}
	})
}

func TestToolsHideFieldsThatAServerQuotes(t *testing.T) {
	forEachTool(t, func(t *testing.T, server *crowdtest.Server, args []string, _ int) {
		server.Refuse = func(string, int, *bayeux.Message) string { return "403:hush:wrong key" }
		c := start(t, nil, strings.NewReader("/a 1"), append(args, "--fields", testFields)...)
		time.Sleep(15 * time.Second)
		status, got := c.wait(), c.stdout.String()+c.stderr.String()
		if status != 1 || strings.Contains(got, "hush") || !strings.Contains(got, "403:xxxxx:wrong key") || !strings.Contains(got, "--fields") {
			t.Errorf("got status %d and %s, want 1, the refusal without the key, and the flag's name", status, got)
		}
	})
}

// Each tool gets a server that offers only long-polling, refuses the first handshakes, and is unavailable afterwards.
func TestToolsNameTheRefusalAndGiveTheSameHint(t *testing.T) {
	t.Parallel()
	const fieldsHint = "credentials in Bayeux messages need the right --fields"
	for name, c := range map[string]struct {
		reason, reconnect, flags string
		want                     []string
	}{
		"denied":         {"403::handshake_denied", "none", "", []string{"if the server wants a token, set HALLEY_TOKEN; for a login", fieldsHint}},
		"without a code": {"bad key Zq8vK2mX of 1", "handshake", ` --fields {"key":"ann:Zq8vK2mX","tenant":"1"}`, []string{"bad key xxxxx of xxxxx", fieldsHint}},
	} {
		for _, line := range []string{"health URL", "pub URL /a 1", "pub URL", "sub URL /a", "load URL --clients 2", "chaos URL --clients 2"} {
			t.Run(name+" "+line, func(t *testing.T) {
				t.Parallel()
				testenv.Run(t, func(t *testing.T) {
					url := serveRefusals(t, c.reason, c.reconnect)
					tool := start(t, nil, strings.NewReader("/a 1"), strings.Fields(strings.Replace(line, "URL", url, 1)+c.flags)...)
					time.Sleep(15 * time.Second)
					tool.wait()
					got := tool.stdout.String() + tool.stderr.String()
					for _, want := range c.want {
						if !strings.Contains(got, want) {
							t.Errorf("got %s, want %q", got, want)
						}
					}
				})
			})
		}
	}
}

func serveRefusals(t *testing.T, reason, reconnect string) (url string) {
	var handshakes atomic.Int64
	return testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch messages, _ := bayeux.Parse(body); {
		case len(messages) == 0:
			w.WriteHeader(http.StatusBadRequest)
		case handshakes.Add(1) > 2:
			w.WriteHeader(http.StatusBadGateway)
		default:
			fmt.Fprintf(w, `[{"id":%s,"channel":"/meta/handshake","successful":false,"error":%q,"advice":{"reconnect":%q}}]`,
				messages[0].Raw.Field("id"), reason, reconnect)
		}
	})).URL
}

func TestShortFieldsAreHiddenOnlyInTheServersText(t *testing.T) {
	t.Parallel()
	flags := clientFlags{fieldsText: `{"tenant":"1","key":"Zq8vK2mX"}`}
	if err := flags.check(); err != nil {
		t.Fatal(err)
	}
	for _, cause := range []error{
		explainRefusal(&client.ReplyError{Channel: "/a", Text: "tenant=1"}, "/a"),
		&client.StatusError{Status: 400, Text: "tenant=1"},
		&client.CloseError{Code: 1008, Reason: "tenant=1"},
		crowd.UpgradeError{Code: 400, Status: "400 tenant=1"},
		crowd.RedirectError{From: "/a", To: "/a?tenant=1"},
		crowd.RedirectError{From: "/a", To: "/tenant=1/login?from=a"},
	} {
		got := flags.explainError("http://a.example", fmt.Errorf("wave 1 at Zq8vK2mX: %w", cause)).Error()
		if !strings.HasPrefix(got, "wave 1 at xxxxx: ") || !strings.Contains(got, "tenant=xxxxx") {
			t.Errorf("got %q, want the wave's number, but neither the key nor the tenant", got)
		}
	}
}

func TestChaosRefusesWhatMeansNothingWithACommand(t *testing.T) {
	t.Parallel()
	for _, flag := range []string{
		"--resume", "--publishers=10", "--expect=refused=0", "--expect=unknown<1%", "--grace=0", "--channel=/a b", "--publish-with= ", `--fields={"id":1}`,
	} {
		c := finish(t, "chaos", "http://127.0.0.1:1/cometd", "--publish-with", "cat", flag)
		if name, _, _ := strings.Cut(flag, "="); c.wait() != 2 || !strings.Contains(c.stderr.String(), name) {
			t.Errorf("%s: got status %d and %s, want 2 and the flag's name", flag, c.wait(), c.stderr)
		}
	}
}
