package node_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/access"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

// programPolicy stands for a policy that an embedding program has written. It is never asked.
type programPolicy struct{ comet.SecurityPolicy }

func TestWarnsOfStaticLinksWithoutRules(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	rules, secret := filepath.Join(dir, "rules.yaml"), filepath.Join(dir, "secret")
	for path, text := range map[string]string{
		rules: "rules:\n  - {channel: /chat, allow: [subscribe], who: anyone}\n", secret: strings.Repeat("k", 32),
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		configure func(*node.Config)
		prepare   func(*comet.Server)
		want      int
	}{
		"no rules":        {want: 1},
		"only tokens":     {configure: func(c *node.Config) { c.Access.SecretFile = secret }, want: 1},
		"a rules file":    {configure: func(c *node.Config) { c.Access.RulesFile = rules }},
		"no static links": {configure: func(c *node.Config) { c.Links.Static = nil }},
		"a policy in Go":  {prepare: func(s *comet.Server) { s.SetPolicy(programPolicy{}) }},
		"an authorizer in Go": {prepare: func(s *comet.Server) {
			all, _ := s.Channel("/**")
			all.AddAuthorizer(comet.GrantTo(comet.OperationSubscribe))
		}},
	} {
		core, logs := observer.New(zap.WarnLevel)
		cfg := node.Config{URL: local, Secret: "s", Log: zap.New(core), Links: new(oort.DefaultConfig()), Access: new(access.DefaultConfig())}
		cfg.Links.Static = []string{remote} // never dialled, since only the server runs
		if c.configure != nil {
			c.configure(&cfg)
		}
		n, err := node.New(cfg)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if c.prepare != nil {
			c.prepare(n.Server())
		}

		check, response := httptest.NewRequest(http.MethodPost, local, strings.NewReader("[]")), httptest.NewRecorder()
		check.Header.Set("User-Agent", endpoint.CheckAgent)
		n.Server().ServeHTTP(response, check)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		if err := n.Server().Run(ended); err != nil {
			t.Fatalf("%s: %v", name, err)
		}

		const text = "without access rules"
		sent := strings.Count(response.Header().Get(endpoint.WarningHeader), text)
		if logged := logs.FilterMessageSnippet(text).Len(); sent != c.want || logged != c.want {
			t.Errorf("%s: got %d warnings in the health check and %d in the log, want %d in each", name, sent, logged, c.want)
		}
	}
}
