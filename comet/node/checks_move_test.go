package node_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/access"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// gameChecks writes a secret and rules for /games, and returns their configuration.
func gameChecks(tb testing.TB) *access.Config {
	checks := access.DefaultConfig()
	checks.SecretFile, checks.RulesFile = filepath.Join(tb.TempDir(), "secret"), filepath.Join(tb.TempDir(), "rules.yaml")
	for path, content := range map[string][]byte{
		checks.SecretFile: tokenSecret,
		checks.RulesFile:  []byte(`rules: [{channel: /games/**, allow: [subscribe, publish], who: authenticated}]`),
	} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			tb.Fatal(err)
		}
	}
	return &checks
}

// restartUnder has the users ann and troll play at a comet, which then stops.
func restartUnder(c *simcloud.Cloud, option func(*simcloud.CometConfig)) (ann, troll *simcloud.Client) {
	old := c.AddComets(1, option)[0]
	balancer := c.AddBalancer()
	logIn := func(user string) *simcloud.Client {
		return balancer.AddClient(client.WebSocket, []string{"/games/1"}, func(cfg *client.Config) {
			cfg.HandshakeExt = func() bayeux.RawJSON { return `{"token":` + bayeux.String(tokenOf(user, "", time.Hour)) + `}` }
		})
	}
	ann, troll = logIn("ann"), logIn("troll")
	c.AddComets(1, option)
	time.Sleep(10 * time.Second)
	old.Stop()
	time.Sleep(10 * time.Second)
	return ann, troll
}

func mustBeRefused(tb testing.TB, err error, reason string) {
	tb.Helper()
	if err == nil || !strings.Contains(err.Error(), reason) {
		tb.Errorf("got %v, want a refusal with the reason %s", err, reason)
	}
}

func isTroll(user string) bool { return user == "troll" }

func TestExampleChecksHoldAfterAMove(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		ann, troll := restartUnder(c, func(cfg *simcloud.CometConfig) {
			cfg.Node = func(n *node.Config) { n.Access = gameChecks(c) }
			cfg.Setup = func(server *comet.Server) {
				if err := addChecks(server, isTroll, func(string) string { return "/games/1" }); err != nil {
					c.Fatal(err)
				}
			}
		})
		if ann.Handshakes() != 1 || troll.Handshakes() != 1 {
			c.Errorf("the clients have begun %d and %d sessions, want 1 each", ann.Handshakes(), troll.Handshakes())
		}
		if err := ann.Publish(c.Context(), "/games/1", "1"); err != nil {
			c.Error(err)
		}
		mustBeRefused(c, troll.Publish(c.Context(), "/games/1", "2"), "muted")
		mustBeRefused(c, ann.Subscribe(c.Context(), "/games/2"), "no player")
		mustBeRefused(c, ann.Subscribe(c.Context(), "/games/**"), "no player")
		mustBeRefused(c, ann.Subscribe(c.Context(), "/other"), "denied_by_not_granting")
	})
}

// embeddingPolicy declares neither SaveLogin nor RestoreLogin.
type embeddingPolicy struct{ *access.Policy }

// movingPolicy declares both, as the upgrade step says.
type movingPolicy struct{ *access.Policy }

func (p movingPolicy) SaveLogin(s *comet.Session) (string, bool)        { return p.Save(s) }
func (p movingPolicy) RestoreLogin(s *comet.Session, login string) bool { return p.Restore(s, login) }

func TestSessionsMoveOnlyIfTheProgramsPolicyDeclaresIt(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		own        func(*access.Policy) comet.SecurityPolicy
		handshakes int
	}{
		"beside":   {func(*access.Policy) comet.SecurityPolicy { return comet.DefaultPolicy{} }, 2},
		"embedded": {func(p *access.Policy) comet.SecurityPolicy { return embeddingPolicy{p} }, 2},
		"declared": {func(p *access.Policy) comet.SecurityPolicy { return movingPolicy{p} }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				ann, _ := restartUnder(c, func(cfg *simcloud.CometConfig) {
					cfg.Setup = func(server *comet.Server) {
						tokens, err := access.New(*gameChecks(c))
						if err != nil {
							c.Fatal(err)
						}
						tokens.Install(server)
						server.SetPolicy(test.own(tokens))
					}
				})
				if got := ann.Handshakes(); got != test.handshakes || !ann.Ready() {
					c.Errorf("the client has begun %d sessions, want %d; it is ready: %v", got, test.handshakes, ann.Ready())
				}
			})
		})
	}
}

// reluctantPolicy lets only ann's session leave, or only hers arrive.
type reluctantPolicy struct {
	comet.DefaultPolicy
	refusesToSave bool
}

func (p reluctantPolicy) SaveLogin(s *comet.Session) (string, bool) {
	user := access.ClaimsOf(s).Text("sub")
	return user, !p.refusesToSave || user == "ann"
}

func (p reluctantPolicy) RestoreLogin(_ *comet.Session, user string) bool {
	return p.refusesToSave || user == "ann"
}

func TestProgramsPolicyMayRefuseAMoveBesideTokens(t *testing.T) {
	t.Parallel()
	for name, refusesToSave := range map[string]bool{"on leaving": true, "on arrival": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				ann, troll := restartUnder(c, func(cfg *simcloud.CometConfig) {
					cfg.Node = func(n *node.Config) { n.Access = gameChecks(c) }
					cfg.Setup = func(server *comet.Server) { server.SetPolicy(reluctantPolicy{refusesToSave: refusesToSave}) }
				})
				if ann.Handshakes() != 1 || troll.Handshakes() != 2 {
					c.Errorf("the clients have begun %d and %d sessions, want 1 and 2", ann.Handshakes(), troll.Handshakes())
				}
			})
		})
	}
}

func TestNodeOffersItsAccessPolicy(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		for checks, want := range map[*access.Config]bool{gameChecks(t): true, nil: false} {
			n, err := node.New(node.Config{URL: local, Access: checks})
			if err != nil {
				t.Fatal(err)
			}
			if got := n.Access() != nil; got != want {
				t.Errorf("the node offers a policy: %t, want %t", got, want)
			}
		}
	})
}
