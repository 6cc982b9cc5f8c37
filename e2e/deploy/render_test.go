//go:build e2e

package deploy

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/tidwall/gjson"

	"github.com/halleycomet/halley/internal/test/testenv"
)

const chart = folder + "helm/halley"

// Values for the chart.
const (
	// smallest has one of each part.
	smallest = `
api: true
balancer: {replicas: 1}
comet: {replicas: 1, settings: {durable-channels: [/chaos/**]}}
store: {replicas: 1}`

	redundant = `
comet: {settings: {durable-channels: [/chaos/**]}}
store: {replicas: 3}`

	// customized uses all other values, but for podMonitor.
	customized = `
enabled: true
existingSecret: mine
podLabels: {team: web}
podAnnotations: {mesh: "on"}
imagePullSecrets: [{name: pull}]
service: {type: LoadBalancer, port: 443, tlsPort: 444, annotations: {a: b}}
settings: {origins: [https://a.example, https://b.example], log-level: debug, browser-cookie-secure: true}
balancer:
  stopDelaySeconds: 40
  settings: {max-conns: 2000000, log-level: warn, browser-cookie-secure: false, tls-listen: "0.0.0.0:8443"}
comet:
  drainSeconds: 100
  settings: {durable-channels: /a, rules-file: /rules/rules.yaml}
  container:
    env: [{name: GOGC, value: "50"}]
    volumeMounts: [{name: rules, mountPath: /rules}]
  pod:
    volumes: [{name: rules, configMap: {name: rules}}]
    nodeSelector: {pool: edge}
store: {replicas: 3, size: 9Gi, storageClass: fast, podLabels: {backup: "1"}, podAnnotations: {mesh: "off"}}`
)

// helm runs a command on the chart. Helm gets no cluster unless flags name one, so existingSecret has a default here.
func helm(t *testing.T, values string, args ...string) (string, error) {
	t.Helper()
	testenv.Need(t, "helm")
	dir := t.TempDir()
	files := write(t, dir, "defaults.yaml", "existingSecret: halley") + "," + write(t, dir, "values.yaml", values)
	cmd := exec.Command("helm", append(args, chart, "--values", files)...)
	cmd.Env = []string{"HOME=" + dir, "PATH=" + os.Getenv("PATH")}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("helm %v: %w\n%s%s", args, err, out, &stderr)
	}
	return string(out), err
}

func render(t *testing.T, values string, flags ...string) string {
	t.Helper()
	out, err := helm(t, values, append([]string{"template", "halley", "--set", "image=halley:test"}, flags...)...)
	must(t, err)
	return out
}

// objects are Kubernetes objects, as JSON.
type objects []gjson.Result

func parse(t *testing.T, rendered string) (all objects) {
	t.Helper()
	for document := range strings.SplitSeq(strings.TrimPrefix(rendered, "---\n"), "\n---\n") {
		text, err := yaml.YAMLToJSON([]byte(document))
		must(t, err)
		all = append(all, gjson.ParseBytes(text))
	}
	return all
}

func (all objects) of(kinds ...string) objects {
	return slices.DeleteFunc(slices.Clone(all), func(o gjson.Result) bool { return !slices.Contains(kinds, o.Get("kind").Str) })
}

func (all objects) workloads() objects { return all.of("Deployment", "StatefulSet") }

func (all objects) named(t *testing.T, name string) gjson.Result {
	t.Helper()
	i := slices.IndexFunc(all, func(o gjson.Result) bool { return nameOf(o) == name })
	if i < 0 {
		t.Fatalf("no object %s", name)
	}
	return all[i]
}

func nameOf(o gjson.Result) string { return o.Get("metadata.name").Str }

func containerOf(workload gjson.Result) gjson.Result {
	return workload.Get("spec.template.spec.containers.0")
}

func texts(list gjson.Result) (all []string) {
	for _, item := range list.Array() {
		all = append(all, item.String())
	}
	return all
}

// selects tells whether the pods of a workload have all labels of a selector.
func selects(selector, workload gjson.Result) bool {
	labels := workload.Get("spec.template.metadata.labels").Map()
	for name, value := range selector.Map() {
		if labels[name].Str != value.Str {
			return false
		}
	}
	return selector.IsObject()
}
