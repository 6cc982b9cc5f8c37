package simcloud_test

import (
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/backend"
	"github.com/halleycomet/halley/comet/ext/activity"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// reconnectingSoon keeps a client's own pause short when its WebSocket closes for a move.
func reconnectingSoon(cfg *client.Config) { cfg.BackoffMin = 10 * time.Millisecond }

// replaceComet starts a new comet and stops the client's present one. The client's session must continue at the new comet.
func replaceComet(c *simcloud.Cloud, k *simcloud.Client, option func(*simcloud.CometConfig)) {
	c.Helper()
	old := c.Comets[len(c.Comets)-1]
	id := k.ClientID()
	c.AddComets(1, option)
	c.Settle()
	time.Sleep(time.Second)
	old.Stop()
	c.Settle()
	if k.ClientID() != id {
		c.Fatalf("the client has begun %d sessions, want 1", k.Handshakes())
	}
}

func TestSessionsMoveIfOnlyWebSocketsAreAllowed(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		onlyWebSockets := func(cfg *simcloud.CometConfig) { cfg.Server.AllowedTransports = []string{"websocket"} }
		c.AddComets(1, onlyWebSockets)
		k := c.AddBalancer().AddClient(client.WebSocket, []string{"/chat"}, reconnectingSoon)
		c.Settle()
		time.Sleep(time.Minute) // Health checks that fail would have marked the comet down by now.
		replaceComet(c, k, onlyWebSockets)
	})
}

func TestIdleTimeMovesWithTheSession(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	const stay = 2 * time.Minute // at each comet but the last
	limited := activity.New(activity.Client, 5*time.Minute)
	unlimited := comet.Extension{}
	with := func(e comet.Extension) func(*simcloud.CometConfig) {
		return func(cfg *simcloud.CometConfig) {
			cfg.Server.Timeout = 5 * time.Second
			cfg.Setup = func(s *comet.Server) { s.AddExtension(e) }
		}
	}
	for name, test := range map[string]struct {
		second, third comet.Extension
		left          time.Duration // at the third comet
	}{
		"all comets measure it":            {limited, limited, time.Minute},
		"the second comet does not":        {unlimited, limited, 5 * time.Minute},
		"the third also counts deliveries": {limited, activity.New(activity.ClientServer, 5*time.Minute), 5 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				c.AddComets(1, with(limited))
				k := c.AddBalancer().AddClient(client.LongPolling, []string{"/chat"})
				c.Settle()
				for _, e := range []comet.Extension{test.second, test.third} {
					time.Sleep(stay)
					replaceComet(c, k, with(e))
				}
				id := k.ClientID()
				last := c.Comets[2].Server
				time.Sleep(test.left - 30*time.Second)
				if last.Session(id) == nil {
					c.Errorf("the session has ended early, want it to last for %v", test.left)
				}
				time.Sleep(time.Minute)
				if last.Session(id) != nil {
					c.Errorf("the session still lives, want it to end after %v", test.left)
				}
			})
		})
	}
}

// recoveringBackend fails its first request, and denies all others.
type recoveringBackend struct{ questions atomic.Int64 }

func (b *recoveringBackend) RoundTrip(*http.Request) (*http.Response, error) {
	status := http.StatusForbidden
	if b.questions.Add(1) == 1 {
		status = http.StatusInternalServerError
	}
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader("{}"))}, nil
}

func TestSessionMovesOnceItsPostponedSubscribeIsDecided(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		rules := filepath.Join(c.TempDir(), "rules.yaml")
		if err := os.WriteFile(rules, []byte("rules:\n  - {channel: /rooms/*, who: anyone, ask: [subscribe]}\n"), 0o600); err != nil {
			c.Fatal(err)
		}
		b := new(recoveringBackend)
		asking := func(cfg *simcloud.CometConfig) {
			withTokens(c, presentKey)(cfg)
			addTokens := cfg.Node
			cfg.Node = func(n *node.Config) {
				addTokens(n)
				n.Access.RulesFile = rules
				n.Backend = backend.Config{URL: "https://app.example", Secret: "whsec_" + strings.Repeat("A", 32), Transport: b}
			}
		}
		c.AddComets(1, asking)
		c.AddBalancer()
		k := logIn(c, client.LongPolling, "ann", time.Hour)
		c.Settle()
		if err := k.Subscribe(context.Background(), room); err == nil {
			c.Fatal("the subscribe has succeeded, want an error")
		}
		c.Until("the backend is asked again", func() bool { return b.questions.Load() > 1 })
		time.Sleep(time.Minute)
		replaceComet(c, k, asking)
	})
}
