package oort_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/cluster/oort"
)

func TestIsolated(t *testing.T) {
	bubble(t, func(t *testing.T) {
		stranger := start(t, plan{change: func(c *oort.Config) { c.Secret, c.Static = "another", []string{c.URL} }})
		n := start(t, plan{change: func(c *oort.Config) { c.Static = []string{stranger.url, aliasOf(t, "late")} }})
		check := func(n *node, after time.Duration, want string) {
			t.Helper()
			<-time.After(after)
			err, metric := n.cloud.Isolated(), n.metric("halley_oort_isolated", "")
			if (err == nil) != (want == "") || (metric == 0) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%v with the metric at %v, want %q", err, metric, want)
			}
		}
		check(n, time.Second, "")
		check(n, 5*time.Second, "is the Oort secret the same? / no connection")
		check(stranger, 0, "") // its list has only itself

		late := start(t, plan{addr: "late:8080", url: aliasOf(t, "late")})
		check(n, time.Minute, "") // one of two is enough
		late.stop()
		check(n, time.Second, "")
		check(n, 5*time.Second, "no connection")
	})
}
