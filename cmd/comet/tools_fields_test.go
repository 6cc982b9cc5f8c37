package main

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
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
