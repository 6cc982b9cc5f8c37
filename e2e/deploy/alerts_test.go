//go:build e2e

package deploy

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestAlertsFireAndStop(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "prometheus")
	run(t, "promtool", "check", "config", "--syntax-only", folder+"prometheus/prometheus.yaml")
	run(t, "promtool", "test", "rules", folder+"prometheus/alerts_test.yaml")
}

func TestEachAlertIsTestedAndExplained(t *testing.T) {
	t.Parallel()
	alerts := parse(t, read(t, folder+"prometheus/alerts.yaml"))[0].Get("groups.0.rules.#.alert")
	tests := parse(t, read(t, folder+"prometheus/alerts_test.yaml"))[0].Get("tests.#.alert_rule_test|@flatten")
	page := read(t, "../../docs/reference/troubleshooting.md")
	if len(alerts.Array()) == 0 {
		t.Fatal("no alerts")
	}
	for _, name := range texts(alerts) {
		var firing []bool
		for _, moment := range tests.Get(fmt.Sprintf("#(alertname==%q)#", name)).Array() {
			firing = append(firing, moment.Get("exp_alerts").Exists())
		}
		if fmt.Sprint(firing) != "[false true false]" {
			t.Errorf("%s is not tested before, during and after its fault: %v", name, firing)
		}
		if !strings.Contains(page, "`"+name+"`") {
			t.Errorf("%s is not in troubleshooting.md", name)
		}
	}
}

// promtool's series are made up, so it cannot notice a wrong name. Other tests keep the pages on metrics and reasons true.
func TestQueriesUseWhatExists(t *testing.T) {
	t.Parallel()
	page := read(t, "../../docs/reference/metrics.md") + read(t, "../../docs/reference/reasons.md")
	selector := regexp.MustCompile(`(halley_\w+?)(?:_bucket)?\b(\{[^}]*\})?`)
	for _, file := range []string{"prometheus/alerts.yaml", "grafana/halley.json"} {
		for _, found := range selector.FindAllStringSubmatch(read(t, folder+file), -1) {
			if !regexp.MustCompile("`" + found[1] + "[`{]").MatchString(page) {
				t.Errorf("%s: there is no metric %s", file, found[1])
			}
			for _, value := range regexp.MustCompile(`["|]([a-z][\w.*]*)`).FindAllStringSubmatch(found[2], -1) {
				if !regexp.MustCompile("`" + value[1] + "`").MatchString(page) {
					t.Errorf("%s: %s has no value %s", file, found[1], value[1])
				}
			}
		}
	}
}
