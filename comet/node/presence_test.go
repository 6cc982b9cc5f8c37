package node_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/halleycomet/halley/comet/backend"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func withRooms(c *node.Config) { c.PresenceChannels = []string{"/rooms/*"} }

func TestTheBackendSaysWhoMayWatch(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, withRooms)
		ann := a.login(hello)
		a.post(ann.subscribe("/rooms/1"), succeeded)
		a.wasAsked(`subscribe {"user":"ann","channel":"/rooms/1"}`)
		for _, answer := range []int{403, 500, 200} {
			for _, handshake := range []string{hello, fayeHello} {
				a.answers(200, isAnn, 0)
				watcher := a.login(handshake)
				a.answers(answer, isAnn, 0)
				got := a.post(watcher.subscribe("/presence/rooms/1"))
				a.wasAsked(`subscribe {"user":"ann","channel":"/rooms/1"}`)
				a.answers(200, isAnn, 0)
				got += a.post(watcher.connect())
				if answer == 500 {
					a.wasAsked(`subscribe {"user":"ann","channel":"/rooms/1"}`)
				}
				if strings.Contains(got, `"users":`) != (answer == 200) || strings.Contains(got, `"reconnect":"handshake"`) != (answer == 500) {
					a.t.Errorf("%s, after the status %d: %s", handshake, answer, got)
				}
			}
		}
	})
}

func TestPresenceTakesUsersFromTokens(t *testing.T) {
	key, secret := filepath.Join(t.TempDir(), "key"), []byte(strings.Repeat("k", 32))
	if err := os.WriteFile(key, secret, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, func(c *node.Config) {
			withRooms(c)
			c.Backend, c.Access.RulesFile, c.Access.SecretFile = backend.Config{}, testenv.OpenRules(t), key
		})
		token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": "ann", "exp": time.Now().Add(time.Hour).Unix()}).SignedString(secret)
		a.post(fmt.Sprintf(`{"channel":"/meta/handshake","ext":{"token":%q}}`, token), succeeded)
		if n := len(a.node.Seti().Sessions("ann")); n != 1 {
			a.t.Errorf("ann has %d sessions", n)
		}
	})
}
