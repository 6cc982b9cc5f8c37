//go:build e2e

package deploy

import (
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/net/perimeter"
)

// The chart refuses what its pods would refuse, and nothing that they may accept.
func TestChartRefusesValuesThatWouldLeak(t *testing.T) {
	t.Parallel()
	const (
		provider = "jwt-jwks-file: 'https://id.example/keys'"
		clientCA = "tls-client-ca: /ca.pem, tls-listen: ':8443'"
		store    = "comet: {settings: {durable-channels: /a}}\nstore: {replicas: 1, "
	)
	secret := func(value string) string {
		return "container: {env: [{name: HALLEY_OORT_SECRET, value: '" + value + "'}]}}"
	}
	for _, c := range []struct {
		values string
		want   []string
	}{
		{"comet: {" + secret(""), []string{"HALLEY_OORT_SECRET is empty"}},
		{"comet: {" + secret("a new secret, loopback"), []string{"public word"}},
		{"comet: {" + secret("k7,Qz!r9Lw2vTe5"), []string{"split at its commas"}},
		{store + secret("a new secret,short"), []string{"split at its commas"}},
		{"comet: {" + secret("secret, another,"), nil},

		{"comet: {settings: {backend-cookie: login}}", []string{"other users' channels", perimeter.OpenRules}},
		{"comet: {settings: {oort: ['http://cometd/cometd']}}", []string{"linked Oort servers"}},
		{"comet: {container: {env: [{name: HALLEY_JWT_SECRET_FILE, value: /key}]}}", []string{"rules-file is required"}},
		{"comet: {settings: {jwt-key-file: /key}, container: {env: [{name: HALLEY_RULES_FILE, value: /rules}]}}", nil},
		{"comet: {settings: {jwt-key-file: /key, config: /comet.yaml}}", nil},
		{"comet: {settings: {jwt-key-file: /key}, container: {envFrom: [{configMapRef: {name: more}}]}}", nil},
		{"comet: {replicas: 0, settings: {jwt-key-file: /key}}", nil},
		{"comet: {settings: {" + provider + ", jwt-audience: none, rules-file: /rules}}", nil},

		{"balancer: {settings: {" + clientCA + ", redirect-https: 443}}", nil},
		{"balancer: {settings: {" + clientCA + ", tls-client-cert: request}}", nil},
		{"balancer: {settings: {tls-client-ca: /ca.pem}}", nil},
		{
			"balancer: {settings: {" + clientCA + "}}\ncomet: {settings: {" + provider + "}}",
			[]string{"set redirect-https", "rules-file is required", "jwt-audience is required"},
		},
	} {
		_, err := helm(t, "image: x\n"+c.values, "template", "halley")
		if (err == nil) != (c.want == nil) {
			t.Errorf("%s: got %v, want the errors %q", c.values, err, c.want)
			continue
		}
		for _, want := range c.want {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %q", c.values, err, want)
			}
		}
	}
}
