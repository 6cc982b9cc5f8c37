package node_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/comet/access"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestUserClaim(t *testing.T) {
	t.Parallel()
	secret, tokens := []byte(strings.Repeat("s", 32)), access.DefaultConfig()
	tokens.SecretFile = filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(tokens.SecretFile, secret, 0o600); err != nil {
		t.Fatal(err)
	}
	tokens.RulesFile = filepath.Join(t.TempDir(), "rules.yaml")
	if err := os.WriteFile(tokens.RulesFile, []byte(`rules: [{channel: /a, who: anyone, allow: [subscribe]}]`), 0o600); err != nil {
		t.Fatal(err)
	}
	for claim, want := range map[string]string{"": "", "sub": "ann", "account.id": "9007199254740993", "rooms": "", "none": ""} {
		t.Run(claim, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{
					"sub": "ann", "account": map[string]any{"id": int64(9007199254740993)}, "rooms": []string{"a"}, "exp": time.Now().Add(time.Hour).Unix(),
				}).SignedString(secret)
				if err != nil {
					t.Fatal(err)
				}
				core, logged := observer.New(zap.WarnLevel)
				n, err := node.New(node.Config{Listener: testenv.Listen(t), Access: &tokens, UserClaim: claim, Log: zap.New(core)})
				if err != nil {
					t.Fatal(err)
				}
				start(t, n)
				cfg, connected, ended := client.DefaultConfig(n.URL()), make(chan struct{}, 1), make(chan error)
				cfg.Dial = testenv.Dialer(t)
				cfg.HandshakeExt = func() bayeux.RawJSON { return `{"token":` + bayeux.String(token) + `}` }
				cfg.OnConnect = func() { connected <- struct{}{} }
				cl, err := client.New(cfg)
				if err != nil {
					t.Fatal(err)
				}
				go func() { ended <- cl.Run(t.Context()) }()
				t.Cleanup(func() { <-ended })
				testenv.Receive(t, patience, "the client connects", connected)
				if got := n.Seti().User(n.Server().Session(cl.ClientID())); got != want {
					t.Errorf("the user is %q, want %q", got, want)
				}
				if want != "" && (cl.Publish(t.Context(), "/a", "1") == nil || logged.FilterField(zap.String("user", want)).Len() != 1) {
					t.Errorf("the refusal does not name the user: %v", logged.All())
				}
			})
		})
	}
}
