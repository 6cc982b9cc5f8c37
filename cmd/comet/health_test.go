package main

import (
	"net/http"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestHealthOfACloud(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := lone(t, "--name", "a", "--admin", "127.0.0.1:0", "--gossip", "127.0.0.1:0")
		b := lone(t, "--name", "b", "--admin", "127.0.0.1:0", "--gossip", "127.0.0.1:0", "--join", a.Gossip)
		for _, m := range []*served{a, b} {
			m.until("they are linked", func() bool { return m.metric(`halley_oort_links{state="joined"}`) == "1" })
		}
		apart, away := lone(t).URL, "http://"+testenv.Addr(t)+"/cometd"
		for _, c := range []struct {
			args   []string
			status int
			says   []string
		}{
			{[]string{a.URL, b.URL, "--channel", "/chat/x"}, 0, []string{"All 2 servers hear each other on /chat/x.\n"}},
			{[]string{behindLogin(t, a, http.StatusFound), behindLogin(t, b, http.StatusFound), "--login", "/login", "password=right"}, 0, nil},
			{[]string{behindLogin(t, a, http.StatusFound), b.URL, "--login", "/login", "password=right"}, 0, nil},
			{[]string{a.URL, b.URL, apart, away}, 1, []string{
				a.URL + " does not hear " + apart + " on /health/cloud; a link is missing",
				apart + " does not hear " + a.URL + ", " + b.URL + " on /health/cloud; if it is CometD's, choose a --channel",
				away + ": ", "connection refused",
			}},
			{[]string{a.URL, b.URL, "--channel", "/oort/x"}, 1, []string{"may subscribe and publish"}},
			{[]string{a.URL, b.URL, "--channel", "/chat/**"}, 2, []string{"without wildcards"}},
			{[]string{a.URL, "--channel", "/a"}, 2, []string{"two URLs"}},
			{[]string{a.URL, a.URL}, 2, []string{"twice"}},
			{[]string{a.URL, "nonsense"}, 2, []string{"is not a URL"}},
		} {
			got := finish(t, append([]string{"health"}, c.args...)...)
			said := got.stdout.String() + got.stderr.String()
			if got.status != c.status {
				t.Errorf("%v: status %d: %s", c.args, got.status, said)
			}
			for _, want := range c.says {
				if !strings.Contains(said, want) {
					t.Errorf("%v: no %q in %s", c.args, want, said)
				}
			}
		}
	})
}
