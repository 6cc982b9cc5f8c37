package access

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// post sends one message as a balancer would for the client 203.0.113.7, and returns the reply.
func (g *guarded) post(message string) bayeux.Message {
	g.t.Helper()
	request, _ := http.NewRequest(http.MethodPost, g.url, strings.NewReader("["+message+"]"))
	request.Header = http.Header{"Content-Type": {"application/json"}, "X-Forwarded-For": {"203.0.113.7"}}
	answer, err := (&http.Transport{DialContext: g.clients.DialContext, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		g.t.Fatal(err)
	}
	defer answer.Body.Close()
	body, _ := io.ReadAll(answer.Body)
	replies, err := bayeux.Parse(body)
	if err != nil || len(replies) != 1 {
		g.t.Fatalf("%s: %v", body, err)
	}
	return replies[0]
}

func (g *guarded) handshake(token string) bayeux.Message {
	g.t.Helper()
	return g.post(`{"channel":"/meta/handshake","ext":{"token":"` + token + `"}}`)
}

func TestRefusalsAreLogged(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		g := guard(t, func(c *Config) {
			c.KeyFile = file(t, "ec.pem", ecPublic)
			c.RulesFile = file(t, "rules.yaml", []byte(`rules: [{channel: "/user/{sub}", allow: [subscribe]}]`))
		})
		logged := func(want string) {
			t.Helper()
			got := ""
			for _, line := range g.logged.TakeAll() {
				fields := line.ContextMap()
				delete(fields, "remote")
				got += fmt.Sprint(fields)
			}
			if got != want {
				t.Errorf("logged %s\nwant   %s", got, want)
			}
		}
		id := g.handshake(token(t, nil)).ClientID
		g.handshake(token(t, jwt.MapClaims{"exp": 1}))
		logged("map[client:203.0.113.7 reason:expired user:ann]")
		for range 5 {
			g.post(`{"channel":"/meta/subscribe","clientId":"` + id + `","subscription":"/user/bob"}`)
		}
		logged("map[channel:/user/bob client:203.0.113.7 operation:subscribe reason:claim user:ann]")

		time.Sleep(time.Second)
		g.post(`{"channel":"/news","clientId":"` + id + `","data":1}`)
		logged("map[channel:/news client:203.0.113.7 operation:publish reason:no_rule suppressed:4 user:ann]")
		g.handshake(sign(t, jwt.SigningMethodES256, mustEC(), withClaims(nil), nil))
		logged("map[client:203.0.113.7 reason:signature]") // anybody can write ann into a token
	})
}

func TestRefusalsNameTheUserClaim(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		g := guard(t, func(c *Config) {
			c.KeyFile, c.UserClaim = file(t, "ec.pem", ecPublic), "account.id"
			c.RulesFile = file(t, "rules.yaml", []byte(`rules: [{channel: /news, who: anyone, allow: [subscribe]}]`))
		})
		account := map[string]any{"id": int64(9007199254740993)}
		g.handshake(token(t, jwt.MapClaims{"account": account, "exp": 1}))
		g.post(`{"channel":"/news","clientId":"` + g.handshake(token(t, jwt.MapClaims{"account": account})).ClientID + `","data":1}`)
		if g.logged.FilterField(zap.String("user", "9007199254740993")).Len() != 2 {
			t.Errorf("logged %v", g.logged.All())
		}
	})
}

func TestClaimsWithoutAChannelAreLogged(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		g := guard(t, func(c *Config) {
			c.KeyFile = file(t, "ec.pem", ecPublic)
			c.RulesFile = file(t, "rules.yaml", []byte(`rules: [{channel: "/user/{sub}", allow: subscribe}, {channel: "/projects/{id}", allow: publish}]`))
		})
		id := g.handshake(token(t, nil)).ClientID
		for range 3 {
			g.handshake(token(t, jwt.MapClaims{"sub": "auth0|5f7c"}))
		}
		g.post(`{"channel":"/projects/7","clientId":"` + id + `","data":1}`)
		lines := g.logged.FilterFieldKey("hint").All()
		if text := fmt.Sprint(lines); len(lines) != 2 || !strings.Contains(text, "use {sub|hex}") || !strings.Contains(text, `"id" is missing`) {
			t.Errorf("logged %s", text)
		}
	})
}
