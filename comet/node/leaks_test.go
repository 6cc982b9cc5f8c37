package node_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/access"
	"github.com/halleycomet/halley/comet/backend"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/net/perimeter"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestRunRefusesLoginsAndStaticLinksWithoutRules(t *testing.T) {
	t.Parallel()
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(strings.Repeat("k", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	for setup, configure := range map[string]func(*node.Config){
		"tokens":       func(c *node.Config) { c.Access.SecretFile, c.Access.Anonymous = secret, true },
		"static links": func(c *node.Config) { c.Secret, c.Links.Static = "s", []string{local} },
		"a cookie": func(c *node.Config) {
			c.Backend = backend.Config{URL: "http://127.0.0.1:1", Cookie: "login", Secret: "whsec_" + strings.Repeat("A", 32)}
		},
	} {
		for _, guard := range []string{"nothing", "rules", "a policy", "an authorizer"} {
			t.Run(setup+" with "+guard, func(t *testing.T) {
				t.Parallel()
				cfg := node.Config{URL: local, Links: new(oort.DefaultConfig()), Access: new(access.DefaultConfig())}
				configure(&cfg)
				testenv.Run(t, func(t *testing.T) { checkRunWithGuard(t, cfg, guard) })
			})
		}
	}
}

func checkRunWithGuard(t *testing.T, cfg node.Config, guard string) {
	t.Helper()
	if guard == "rules" {
		cfg.Access.RulesFile = testenv.OpenRules(t)
	}
	n, err := node.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	switch guard {
	case "a policy":
		n.Server().SetPolicy(comet.DefaultPolicy{})
	case "an authorizer":
		all, _ := n.Server().Channel("/**")
		all.AddAuthorizer(comet.GrantTo(comet.OperationSubscribe))
	}
	ended, cancel := context.WithCancel(testenv.Context(t))
	cancel()
	err = n.Run(ended)
	isRefused := err != nil && strings.Contains(err.Error(), perimeter.OpenRules)
	if want := guard == "nothing"; isRefused != want || (!want && err != nil) {
		t.Errorf("Run returned %v, want a refusal: %t", err, want)
	}
}

// A program may ignore the error of Run, and keep its own HTTP server running.
func TestNodeThatRunRefusesServesNobody(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		links, ln := oort.DefaultConfig(), testenv.Listen(t)
		links.Static = []string{remote}
		for _, cfg := range []node.Config{{URL: local}, {Listener: ln}} {
			cfg.Secret, cfg.Links = "s", &links
			n, err := node.New(cfg)
			if err != nil {
				t.Fatal(err)
			}
			err = n.Run(testenv.Context(t))
			const handshake = `[{"channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["long-polling"]}]`
			response := httptest.NewRecorder()
			n.Server().ServeHTTP(response, httptest.NewRequest(http.MethodPost, local, strings.NewReader(handshake)))
			if err == nil || strings.Contains(response.Body.String(), `"successful":true`) {
				t.Errorf("Run returned %v, and a handshake got %d %s, want an error and no session", err, response.Code, response.Body)
			}
		}
		if _, err := ln.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("got %v from the listener, want it closed", err)
		}
	})
}

func TestNodeInACloudNeedsAPrivateSecret(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		for secret, want := range map[string]string{
			"": "Secret: missing", "loopback": "public word", "a new secret,loopback": "public word", "k7,Qz!r9Lw#2vTe5": "commas",
		} {
			cfg := node.Config{Listener: testenv.Listen(t), Gossip: "127.0.0.1:0", Secret: secret}
			if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("the secret %q: got %v, want %q", secret, err, want)
			}
		}
	})
}
