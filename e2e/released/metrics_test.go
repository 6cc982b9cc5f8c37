//go:build e2e

package released

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// Every metric is there, with its labels: in what the packages give to programs that embed them ("package comet"), and,
// as far as it does not wait for its first event, in what the programs serve ("balancer /metrics").
func TestMetrics(t *testing.T) {
	t.Parallel()
	const list = "metrics.txt"
	now := map[string][]string{} // labels
	for _, line := range append(offered(t), served(t)...) {
		name, labels := splitMetric(line)
		now[name] = append(now[name], labels...)
	}
	if *update {
		var lines []string
		for name, labels := range now {
			slices.Sort(labels)
			if labels = slices.Compact(labels); len(labels) > 0 {
				name += "{" + strings.Join(labels, ",") + "}"
			}
			lines = append(lines, name)
		}
		extend(t, list, lines, func(line string) string {
			name, _ := splitMetric(line)
			return name
		})
	}
	for _, line := range read(t, list) {
		name, labels := splitMetric(line)
		if _, ok := now[name]; !ok {
			complain(t, list, line, "the metric is gone")
			continue
		}
		for _, label := range labels {
			if !slices.Contains(now[name], label) {
				complain(t, list, line, fmt.Sprintf("got the labels %q, want %q among them", now[name], label))
			}
		}
	}
}

func splitMetric(line string) (name string, labels []string) {
	name, rest, _ := strings.Cut(strings.TrimSuffix(line, "}"), "{")
	if rest != "" {
		labels = strings.Split(rest, ",")
	}
	return name, labels
}

// offered is what the packages describe. The program that asks them is the same for a release.
func offered(t *testing.T) []string {
	t.Helper()
	const program = "e2e/released/collectors/main.go"
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{filepath.Join(source, program): filepath.Join(root, program)}})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "overlay.json")
	if err := os.WriteFile(file, overlay, 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("go", "run", "-overlay", file, "./e2e/released/collectors")
	cmd.Dir, cmd.Stderr = source, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}

// sample is a line of /metrics, of ours alone.
var sample = regexp.MustCompile(`(?m)^(halley_\w+)(?:\{(.*)\})? `)

// served is what programs serve that have just been started, with every part that has metrics of its own.
func served(t *testing.T) []string {
	t.Helper()
	c := cloud.New(t)
	cert, key := tlstest.New(t).Pair(t, t.TempDir(), time.Now().Add(time.Hour))
	c.APIToken, c.BackendSecret = apiToken, "whsec_"+strings.Repeat("a", 32)
	backend := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(backend.Close)
	store := launch(t, c, current(t), "comet", "store", "--store-dir", t.TempDir())
	comet := c.Comet("a", "--tls-cert-file", cert, "--tls-key-file", key,
		"--jwt-secret-file", c.File("secret", strings.Repeat("a", 32)),
		"--rules-file", c.File("rules.yaml", "rules: [{channel: /a, allow: [publish], who: anyone}]\n"),
		"--store", "nats://"+store.listen, "--durable-channels", durableChannels, "--presence-channels", "/rooms/*",
		"--backend-url", backend.URL, "--backend-channels", "/service/backend")
	balancer := c.StartingStaticBalancer("b", nil, "--gossip", "127.0.0.1:0", "--comets-file", c.File("comets", "https://"+comet.Listen+"\n"),
		"--tls-listen", "127.0.0.1:0", "--tls-cert", cert, "--tls-key", key, "--learn-sessions", "10", "--access-log", "stdout")
	var lines []string
	texts := map[string]string{
		"balancer":    get(t, "http://"+balancer.Admin+"/metrics"),
		"comet store": get(t, "http://"+store.admin+"/metrics"),
	}
	// A comet leaves out the gauges of the log while the store does not respond.
	await(t, "the comet has the store's gauges", func() bool {
		texts["comet"] = get(t, "http://"+comet.Admin+"/metrics")
		return strings.Contains(texts["comet"], "halley_comet_store_bytes")
	})
	for program, text := range texts {
		for _, m := range sample.FindAllStringSubmatch(text, -1) {
			labels := map[string]bool{}
			for _, l := range regexp.MustCompile(`(\w+)="(?:[^"\\]|\\.)*"`).FindAllStringSubmatch(m[2], -1) {
				labels[l[1]] = true
			}
			if labels["comet"] {
				continue // it comes with the first check, or later
			}
			lines = append(lines, program+" /metrics "+m[1]+"{"+strings.Join(slices.Sorted(maps.Keys(labels)), ",")+"}")
		}
	}
	return lines
}

// get asks a program that serves for something that it has.
func get(t *testing.T, url string) string {
	t.Helper()
	res, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s, %v\n%s", url, res.Status, err, body)
	}
	return string(body)
}
