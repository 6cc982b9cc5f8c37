//go:build e2e

package deploy

import (
	"encoding/base64"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// emptyCluster starts a stand-in for an API server without objects, and returns the path of its kubeconfig.
func emptyCluster(t *testing.T) string {
	t.Helper()
	responses := map[string]string{
		"/version": `{"major":"1","minor":"34","gitVersion":"v1.34.0"}`,
		"/api":     `{"versions":["v1"]}`,
		"/apis": `{"groups":[{"name":"apps","versions":[{"groupVersion":"apps/v1","version":"v1"}]},
			{"name":"policy","versions":[{"groupVersion":"policy/v1","version":"v1"}]}]}`,
		"/api/v1/namespaces/default/secrets": `{"kind":"SecretList","apiVersion":"v1","items":[]}`,
	}
	for path, kinds := range map[string]string{"/api/v1": "Secret Service", "/apis/apps/v1": "Deployment", "/apis/policy/v1": "PodDisruptionBudget"} {
		var resources []string
		for kind := range strings.FieldsSeq(kinds) {
			resources = append(resources, `{"name":"`+strings.ToLower(kind)+`s","kind":"`+kind+`","namespaced":true}`)
		}
		responses[path] = `{"resources":[` + strings.Join(resources, ",") + `]}`
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if responses[r.URL.Path] == "" {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		io.WriteString(w, responses[r.URL.Path])
	}))
	t.Cleanup(server.Close)
	return write(t, t.TempDir(), "kubeconfig",
		`{clusters: [{name: c, cluster: {server: "`+server.URL+`"}}], contexts: [{name: c, context: {cluster: c}}], current-context: c}`)
}

// renderFirstInstall returns the objects of an install with the default values into an empty cluster.
func renderFirstInstall(t *testing.T, flags ...string) objects {
	t.Helper()
	return parse(t, render(t, "existingSecret: ''", append(flags, "--dry-run=server", "--disable-openapi-validation", "--kubeconfig", emptyCluster(t))...))
}

func generatedKeys(t *testing.T) map[string]string {
	t.Helper()
	return keysOf(t, renderFirstInstall(t))
}

// keysOf returns the variables in the chart's Secret.
func keysOf(t *testing.T, all objects) map[string]string {
	t.Helper()
	keys := map[string]string{}
	for name, encoded := range all.of("Secret").named(t, "halley").Get("data").Map() {
		value, err := base64.StdEncoding.DecodeString(encoded.Str)
		must(t, err)
		keys[name] = string(value)
	}
	return keys
}

func TestKeysAreRandomAndInNoRevision(t *testing.T) {
	t.Parallel()
	all := slices.Concat(slices.Collect(maps.Values(generatedKeys(t))), slices.Collect(maps.Values(generatedKeys(t))))
	if slices.Sort(all); len(slices.Compact(all)) != 12 {
		t.Error("two installations do not have twelve different keys")
	}
	if len(renderFirstInstall(t, "--no-hooks").of("Secret")) > 0 {
		t.Error("the Secret is in the manifest, where an upgrade can delete it and a rollback resets it")
	}
}

func secretRecipe(t *testing.T) string {
	t.Helper()
	return blockOf(t, "kubernetes.md", "kubectl create secret")
}

// Here a shell function takes the place of kubectl. The scenario ownSecretIsUsed runs the recipe in a real cluster.
func TestRecipeMakesKeysLikeThoseOfTheChart(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "openssl")
	want, got := generatedKeys(t), map[string]string{}
	for line := range strings.FieldsSeq(run(t, "sh", "-c", "kubectl() { cat; }\n"+secretRecipe(t))) {
		name, value, _ := strings.Cut(line, "=")
		got[name] = value
	}
	isWebhookSecret := func(key string) bool { return strings.HasPrefix(key, "whsec_") }
	hasSameForm := func(a, b string) bool { return len(a) == len(b) && isWebhookSecret(a) == isWebhookSecret(b) }
	if !maps.EqualFunc(got, want, hasSameForm) {
		t.Errorf("got %v, want keys like %v", got, want)
	}
}
