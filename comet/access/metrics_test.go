package access

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func (g *guarded) expectReloadSuccess(when, file string, want int) {
	g.t.Helper()
	const name = "halley_comet_access_last_reload_success"
	text := fmt.Sprintf("# HELP %[1]s 0 while a changed file cannot be used or the keys cannot be fetched, else 1.\n"+
		"# TYPE %[1]s gauge\n%[1]s{file=%[2]q} %[3]d\n", name, file, want)
	if err := testutil.CollectAndCompare(g.policy.Collector(), strings.NewReader(text), name); err != nil {
		g.t.Errorf("%s, %s: got (-) and want (+): %v", file, when, err)
	}
}

func TestFailedReloadShowsUntilTheFileIsUsable(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		const rules = "rules: [{channel: /a, allow: [publish], who: anyone}]"
		keyPath, rulePath := file(t, "keys", ecPublic), file(t, "rules", []byte(rules))
		for _, c := range []struct {
			file, path, contents string
			configure            func(*Config)
		}{
			{"keys", keyPath, string(ecPublic), func(c *Config) { c.KeyFile = keyPath }},
			{"rules", rulePath, rules, func(c *Config) { c.RulesFile = rulePath }},
		} {
			g := guard(t, c.configure)
			g.expectReloadSuccess("at the start", c.file, 1)
			for _, step := range []struct {
				when, contents string
				want           int
			}{{"broken", "[", 0}, {"restored", c.contents, 1}, {"emptied", "", 0}, {"changed", c.contents + "\n", 1}} {
				overwrite(t, c.path, step.contents)
				for range 3 { // a failure counts at the second look, and must outlast the third
					awaitReload()
				}
				g.expectReloadSuccess(step.when, c.file, step.want)
			}
		}
	})
}

func TestFailedFetchShowsUntilTheProviderIsBack(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		keys, _ := keyPair(t, "1")
		g, provider := guardByURL(t, keys)
		g.expectReloadSuccess("at the start", "keys", 1)
		provider.body.Store("<html>")
		time.Sleep(refreshPeriod + time.Second)
		g.expectReloadSuccess("during the outage", "keys", 0)
		provider.body.Store(keys)
		time.Sleep(fetchPause)
		g.expectReloadSuccess("after the outage", "keys", 1)
	})
}
