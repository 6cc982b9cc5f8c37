//go:build e2e && full

package deploy

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestDashboardHasData(t *testing.T) {
	testenv.Need(t, "prometheus")
	c := installChart(t, strings.Replace(smallest, "comet: {replicas: 1,", "comet: {replicas: 2,", 1))
	c.awaitCloud()
	ask := c.startPrometheus()
	c.startChaos()
	proc.Until(t, proc.Patience, "all targets to be up", func() error { return ask("count(up == 1) == 4") })

	// Errors, and answers by the balancer, appear only when something fails.
	dying, other := c.podsOf("halley-comet")[0], c.podsOf("halley-comet")[1]
	session, err := c.request(http.MethodPost, "http://"+dying.addr("http")+"/cometd", "",
		`[{"channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["long-polling"]}]`)
	must(t, err)
	poll := `[{"channel":"/meta/connect","connectionType":"long-polling","clientId":` + gjson.Get(session, "0.clientId").Raw + `}]`
	_, err = c.request(http.MethodPost, "http://"+other.addr("http")+"/cometd", "", poll)
	must(t, err)
	dying.Kill()
	proc.Until(t, proc.Patience, "the balancer to answer for the comet", func() error {
		_, err := c.request(http.MethodPost, c.url, "", poll)
		return errors.Join(err, ask("rate(halley_balancer_answered_total[5m]) > 0"))
	})

	variables := strings.NewReplacer("$job", "halley", "$__rate_interval", "5m")
	queries := texts(gjson.Get(read(t, folder+"grafana/halley.json"), "panels.#.targets.#.expr|@flatten"))
	if len(queries) < 20 {
		t.Fatalf("only %d queries", len(queries))
	}
	for _, query := range queries {
		proc.Until(t, proc.Patience, query, func() error { return ask(variables.Replace(query)) })
	}
	for _, alert := range []string{"HalleyTargetDown", "HalleyCometDown"} {
		proc.Until(t, proc.Patience, alert+" to be pending", func() error { return ask(fmt.Sprintf("ALERTS{alertname=%q}", alert)) })
	}
}

// startPrometheus runs the shipped configuration, faster and with the pods as its targets. ask fails unless a query
// returns a number.
func (c *cluster) startPrometheus() (ask func(query string) error) {
	var targets []string
	for _, p := range c.pods {
		targets = append(targets, p.addr("admin"))
	}
	config := strings.ReplaceAll(read(c.t, folder+"prometheus/prometheus.yaml"), "15s", "1s")
	config = regexp.MustCompile(`targets: \[.*\]`).ReplaceAllString(config, "targets: ["+strings.Join(targets, ", ")+"]")
	dir := c.t.TempDir()
	write(c.t, dir, "alerts.yaml", read(c.t, folder+"prometheus/alerts.yaml"))
	write(c.t, dir, "metrics-token", c.keys["HALLEY_METRICS_TOKEN"])
	c.start("prometheus", "prometheus", "--config.file", write(c.t, dir, "prometheus.yaml", config),
		"--storage.tsdb.path", dir+"/data", "--web.listen-address", nodeIP+":9090")
	return func(query string) error {
		answer, err := c.request(http.MethodGet, "http://"+nodeIP+":9090/api/v1/query?query="+url.QueryEscape(query), "", "")
		if err == nil && !gjson.Get(answer, `data.result.#(value.1!="NaN")`).Exists() {
			err = errors.New(answer)
		}
		return err
	}
}
