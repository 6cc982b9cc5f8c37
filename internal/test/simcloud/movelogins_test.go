package simcloud_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/comet/access"
	"github.com/halleycomet/halley/comet/backend"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	presentKey = "the key that both comets know, of 32 bytes or more"
	otherKey   = "the key that only the second comet has, of 32 bytes"
	room       = "/rooms/1"
)

// withTokens is an option for comets that verify tokens with a key, end sessions at their expiry, and keep presence.
func withTokens(c *simcloud.Cloud, key string) func(*simcloud.CometConfig) {
	path := filepath.Join(c.TempDir(), "key")
	if err := os.WriteFile(path, []byte(key), 0o600); err != nil {
		c.Fatal(err)
	}
	return func(cfg *simcloud.CometConfig) {
		cfg.PresenceChannels = []string{room}
		cfg.Node = func(n *node.Config) {
			n.Access = new(access.DefaultConfig())
			n.Access.SecretFile, n.Access.RulesFile = path, testenv.OpenRules(c)
			n.Access.EndExpired = true
			n.UserClaim = "sub"
		}
	}
}

// tokenFor returns a token with presentKey's signature.
func tokenFor(c *simcloud.Cloud, user string, lifetime time.Duration) string {
	claims := jwt.MapClaims{"sub": user, "exp": time.Now().Add(lifetime).Unix()}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(presentKey))
	if err != nil {
		c.Fatal(err)
	}
	return token
}

// logIn starts a client of the first balancer with a token of tokenFor.
func logIn(c *simcloud.Cloud, transport client.Transport, user string, lifetime time.Duration, channels ...string) *simcloud.Client {
	token := tokenFor(c, user, lifetime)
	return c.Balancers[0].AddClient(transport, channels, func(cfg *client.Config) {
		cfg.HandshakeExt = func() bayeux.RawJSON { return `{"token":` + bayeux.String(token) + `}` }
	})
}

func forEachTransport(t *testing.T, test func(*simcloud.Cloud, client.Transport)) {
	t.Parallel()
	for _, transport := range []client.Transport{client.LongPolling, client.WebSocket} {
		t.Run(string(transport), func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) { test(c, transport) })
		})
	}
}

func TestUserPresenceAndExpiryMoveWithTheSession(t *testing.T) {
	testenv.LongSimulation(t)
	forEachTransport(t, func(c *simcloud.Cloud, transport client.Transport) {
		const lifetime = 5 * time.Minute
		old := c.AddComets(1, withTokens(c, presentKey))[0]
		c.AddBalancer()
		expiry := time.Now().Add(lifetime)
		ann := logIn(c, transport, "ann", lifetime, room)
		watcher := logIn(c, transport, "bob", time.Hour, "/presence"+room)
		next := c.AddComets(1, withTokens(c, presentKey))[0]
		id := ann.ClientID()
		time.Sleep(10 * time.Second)
		old.Stop()
		time.Sleep(30 * time.Second) // longer than presence remembers a user who has gone

		if err := next.Seti().Send("/notice", "hello", "ann"); err != nil {
			c.Fatal(err)
		}
		time.Sleep(time.Second)
		if got := ann.Messages("/notice"); len(got) != 1 || got[0].Session != id {
			c.Errorf("the user's first session did not get the one message: %v", got)
		}
		lists := watcher.Messages("/presence" + room)
		for _, m := range lists[1:] {
			if strings.Contains(string(m.Data.Field("left")), "ann") || m.Data.Field("count") != "1" {
				c.Errorf("presence says %s", m.Data)
			}
		}
		if last := lists[len(lists)-1]; last.Data.Field("users") != `["ann"]` || watcher.Handshakes() != 1 {
			c.Errorf("the watcher has begun %d sessions, and was last told %s", watcher.Handshakes(), last.Data)
		}

		time.Sleep(time.Until(expiry) - time.Second)
		if next.Server.Session(id) == nil {
			c.Error("the session has ended before its token")
		}
		c.Until("the session has ended with its token", func() bool { return next.Server.Session(id) == nil })
	})
}

func TestTokenOfAMovedSessionReachesNoSubscriber(t *testing.T) {
	forEachTransport(t, func(c *simcloud.Cloud, transport client.Transport) {
		old := c.AddComets(1, withTokens(c, presentKey))[0]
		c.AddBalancer()
		ann := logIn(c, transport, "ann", time.Hour)
		bob := logIn(c, transport, "bob", time.Hour, room)
		passesNote := func(cfg *simcloud.CometConfig) { cfg.Server.PublishExt = []string{"note"} }
		next := c.AddComets(1, withTokens(c, presentKey), passesNote)[0]
		id := ann.ClientID()
		old.Stop()
		c.Until("both sessions have moved", func() bool { return next.Arrivals() == 2 })

		ext := `{"note":1,"token":` + bayeux.String(tokenFor(c, "ann", time.Hour)) + `}`
		if _, err := ann.Batch(c.Context(), []client.Request{{Channel: room, Data: "1", Ext: ext}}); err != nil {
			c.Fatal(err)
		}
		c.Until("the message has arrived", func() bool { return len(bob.Messages(room)) == 1 })
		if got := bob.Messages(room)[0].Ext; got != `{"note":1}` || ann.ClientID() != id {
			c.Errorf("the subscriber got the ext %s, and the publisher has begun %d sessions", got, ann.Handshakes())
		}
	})
}

func TestSessionDoesNotMoveToACometWithoutItsKey(t *testing.T) {
	forEachTransport(t, func(c *simcloud.Cloud, transport client.Transport) {
		old := c.AddComets(1, withTokens(c, presentKey))[0]
		c.AddBalancer()
		ann := logIn(c, transport, "ann", time.Hour, room)
		next := c.AddComets(1, withTokens(c, otherKey))[0]
		id := ann.ClientID()
		old.Stop()
		c.Until("the client has lost its session", func() bool { return ann.ClientID() != id })
		if n := next.Server.Sessions(); n > 0 || next.Arrivals() > 0 {
			c.Errorf("the comet has %d sessions, and %d have arrived", n, next.Arrivals())
		}
	})
}

// cookieBackend accepts every cookie as Ann's for a while, and counts the questions.
type cookieBackend struct{ questions atomic.Int64 }

const cookieLifetime = 2 * time.Minute

func (b *cookieBackend) RoundTrip(*http.Request) (*http.Response, error) {
	b.questions.Add(1)
	answer := fmt.Sprintf(`{"user":"ann","expires_in":%d}`, int(cookieLifetime.Seconds()))
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(answer))}, nil
}

// takes is an option for comets that ask b about the cookie with this name.
func (b *cookieBackend) takes(c *simcloud.Cloud, cookie string) func(*simcloud.CometConfig) {
	return func(cfg *simcloud.CometConfig) {
		cfg.Node = func(n *node.Config) {
			n.Access = new(access.DefaultConfig())
			n.Access.RulesFile = testenv.OpenRules(c)
			n.Backend = backend.Config{URL: "https://app.example", Secret: "whsec_" + strings.Repeat("A", 32), Transport: b, Cookie: cookie}
		}
	}
}

func TestLoginByCookieMovesOnlyToACometThatTakesTheCookie(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	for cookie, continues := range map[string]bool{"login": true, "another": false} {
		t.Run(cookie, func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				b := new(cookieBackend)
				old := c.AddComets(1, b.takes(c, "login"))[0]
				front := c.AddBalancer()
				expiry := time.Now().Add(cookieLifetime)
				ann := front.AddClient(client.LongPolling, []string{room}, func(cfg *client.Config) {
					cfg.Header = http.Header{"Cookie": {"login=secret"}, "Origin": {"http://" + front.Addr(simcloud.BayeuxPort)}}
				})
				next := c.AddComets(1, b.takes(c, cookie))[0]
				id := ann.ClientID()
				time.Sleep(cookieLifetime / 2)
				old.Stop()
				session := next.Server.Session(id)
				if (session != nil) != continues || b.questions.Load() != 1 {
					c.Fatalf("the session has continued: %t, and the backend was asked %d times", session != nil, b.questions.Load())
				}
				if !continues {
					return
				}
				if user := next.Seti().User(session); user != "ann" {
					c.Errorf("its user is %q", user)
				}
				c.Until("the login has expired", func() bool { return next.Server.Session(id) == nil })
				if late := time.Since(expiry); late < -cookieLifetime/5 || late > 5*time.Second { // logins end a little early, at random
					c.Errorf("the session has ended %v after its login", late)
				}
			})
		})
	}
}
