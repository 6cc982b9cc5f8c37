package oort_test

import (
	"slices"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/cluster/oort"
)

func TestParseSecrets(t *testing.T) {
	t.Parallel()
	for list, want := range map[string][]string{
		" one ":    {" one "},
		"old, new": {"old", "new", "old, new"},
		",a,,a,":   {"a", ",a,,a,"},
		",":        {","},
	} {
		first, others := oort.ParseSecrets(list)
		if got := append([]string{first}, others...); !slices.Equal(got, want) {
			t.Errorf("%q is read as %q, want %q", list, got, want)
		}
	}
}

// The other comet takes its text as one secret, as CometD and earlier releases do.
func TestAnySecretOfTheListLinks(t *testing.T) {
	t.Parallel()
	for _, theirs := range []string{"new", "old", "new,old"} {
		t.Run(theirs, func(t *testing.T) {
			t.Parallel()
			core, said := observer.New(zap.WarnLevel)
			other := start(t, plan{change: func(c *oort.Config) { c.Secret = theirs }})
			n := start(t, plan{change: func(c *oort.Config) {
				c.Secret, c.OtherSecrets = oort.ParseSecrets("new,old")
				c.Static, c.Log = []string{other.url}, zap.New(core)
			}})
			mesh(t, n, other)
			if refused := said.FilterMessageSnippet("refuses our handshake"); refused.Len() > 0 {
				t.Errorf("it paused between its secrets: %v", refused.All())
			}
		})
	}
}

func TestListWithoutTheSecretIsRefused(t *testing.T) {
	t.Parallel()
	other := start(t, plan{change: func(c *oort.Config) { c.Secret, c.OtherSecrets = oort.ParseSecrets("a,b") }})
	n := start(t, plan{change: func(c *oort.Config) {
		c.Secret, c.OtherSecrets = oort.ParseSecrets("c,d")
		c.Static = []string{other.url}
	}})
	eventually(t, func() bool { return n.cloud.Peers()[0].State == oort.Refused }, func() string { return "not refused" })
	if got := other.metric("halley_oort_refused_total", "secret"); got < 3 {
		t.Errorf("gave up after %v of its 3 secrets", got)
	}
}
