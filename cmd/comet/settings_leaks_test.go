package main

import (
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/net/perimeter"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestSettingsThatWouldLeakAreRefused(t *testing.T) {
	t.Parallel()
	const (
		gossip  = "gossip: 127.0.0.1:7946\n"
		links   = "oort: http://127.0.0.1:1/cometd\n"
		cookie  = "backend-url: http://127.0.0.1:1\nbackend-cookie: login\n"
		noRules = "--rules-file is required"
		noKey   = "HALLEY_OORT_SECRET: missing"
	)
	tokens, rules := "jwt-secret-file: "+written(t, "key", jwtSecret)+"\n", "rules-file: "+testenv.OpenRules(t)+"\n"
	for name, c := range map[string]struct {
		settings, secret string
		want             []string
	}{
		"a single comet":          {"name: a", "", nil},
		"a cluster with a secret": {gossip, "secret," + jwtSecret, nil},
		"everything, with rules":  {gossip + links + cookie + tokens + rules, jwtSecret, nil},
		"gossip on loopback":      {gossip, "", []string{noKey, "openssl rand -hex 32"}},
		"two unset variables":     {gossip, ",", []string{"only commas"}},
		"the public secret":       {gossip, jwtSecret + ",loopback", []string{"HALLEY_OORT_SECRET: accepts the public word"}},
		"a password with a comma": {"name: a", "k7," + jwtSecret, []string{"HALLEY_OORT_SECRET: is split at its commas"}},
		"tokens":                  {tokens, "", []string{noRules, "other users' channels", perimeter.OpenRules}},
		"optional tokens":         {tokens + "anonymous: true", "", []string{noRules}},
		"a cookie":                {cookie, "", []string{noRules}},
		"links, with two errors":  {links, "", []string{noKey, noRules, "linked Oort servers"}},
	} {
		env := []string{"HALLEY_OORT_SECRET=" + c.secret, "HALLEY_BACKEND_SECRET=whsec_" + strings.Repeat("A", 32)}
		file := written(t, "comet.yaml", c.settings)
		commands := [][]string{{"config", "--check", file}}
		if c.want != nil {
			commands = append(commands, []string{"serve", "--config", file})
		}
		for _, args := range commands {
			run := start(t, env, nil, args...)
			status, got := run.wait(), run.stderr.String()
			if (status == 0) != (c.want == nil) || strings.Contains(got, jwtSecret) {
				t.Errorf("%s, %s: got status %d and %q, want the errors %q and no secret", name, args[0], status, got, c.want)
			}
			for _, want := range c.want {
				if !strings.Contains(got, want) {
					t.Errorf("%s, %s: got %q, want %q", name, args[0], got, want)
				}
			}
		}
	}
}

func TestStoreRefusesSecretsThatCanBeGuessed(t *testing.T) {
	t.Parallel()
	for secret, want := range map[string]string{jwtSecret + ",loopback": "public word", "k7," + jwtSecret: "split at its commas"} {
		run := start(t, []string{"HALLEY_OORT_SECRET=" + secret}, nil, "store", "--store-dir", t.TempDir())
		if status, got := run.wait(), run.stderr.String(); status != 2 || !strings.Contains(got, want) {
			t.Errorf("got status %d and %q, want 2 and %q", status, got, want)
		}
	}
}
