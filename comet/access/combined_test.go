package access

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// ownPolicy is a program's policy. It refuses the user mallory and the channel /open/own, and prepares its subscribes.
type ownPolicy struct {
	comet.DefaultPolicy
	t *testing.T
}

func (ownPolicy) CanHandshake(s *comet.Session, _ *comet.Message) comet.Decision {
	return comet.Decision{Allowed: ClaimsOf(s).Text("sub") != "mallory"}
}

func (ownPolicy) PrepareSubscribes(_ *comet.Session, channels []string, _ *comet.Message) any {
	return channels
}

func (ownPolicy) CanCreate(_ *comet.Session, channel string, _ *comet.Message) comet.Decision {
	return comet.Decision{Allowed: channel != "/open/new", Reason: "own"}
}

func (p ownPolicy) CanSubscribe(_ *comet.Session, channel string, m *comet.Message) comet.Decision {
	// A renewal asks again, and prepares nothing.
	if _, isOwn := m.Prepared().([]string); !isOwn && (m.Prepared() != nil || m.Channel == bayeux.MetaSubscribe) {
		p.t.Errorf("the program's policy finds %T prepared", m.Prepared())
	}
	return comet.Decision{Allowed: channel != "/open/own", Reason: "own"}
}

func (ownPolicy) CanPublish(_ *comet.Session, channel string, _ *comet.Message) comet.Decision {
	return comet.Decision{Allowed: channel != "/open/own", Reason: "own"}
}

func (ownPolicy) Identify(*comet.Session) (string, time.Time) {
	return "another", time.Now().Add(time.Minute)
}

// guardWithOwn runs a comet with tokens, and with rules that allow two publishes below /open.
func guardWithOwn(t *testing.T, install func(*Policy, *comet.Server)) *guarded {
	return guardBy(t, install, func(c *Config) {
		c.KeyFile = file(t, "ec.pem", ecPublic)
		c.RulesFile = file(t, "rules.yaml", []byte(`rules: [{channel: /open/*, allow: [subscribe, publish], who: anyone, limit: {messages: 2, per: 1h}}]`))
	})
}

func (g *guarded) logIn(claims map[string]any) *visitor {
	return g.visit(client.WebSocket, inExt(`{"halley.session":{},"token":"`+token(g.t, claims)+`"}`), "")
}

// send checks that the replies to a batch have the text want, one each.
func (v *visitor) send(batch []client.Request, want ...string) {
	v.t.Helper()
	replies, err := v.Batch(v.t.Context(), batch)
	if err != nil {
		v.t.Fatal(err)
	}
	for i, reply := range replies {
		if !strings.Contains(string(reply.Raw), want[i]) {
			v.t.Errorf("got %s, want %s", reply.Raw, want[i])
		}
	}
}

const succeeded = `"successful":true`

func publishes(channels ...string) (batch []client.Request) {
	for _, channel := range channels {
		batch = append(batch, client.Request{Channel: channel, Data: "1"})
	}
	return batch
}

func renewal(t *testing.T, claims map[string]any) []client.Request {
	return []client.Request{{Channel: "/meta/token", Ext: `{"token":` + bayeux.String(token(t, claims)) + `}`}}
}

func TestTokensRulesAndTheProgramsPolicyAddUp(t *testing.T) {
	t.Parallel()
	for _, isInstalledFirst := range []bool{true, false} {
		t.Run(fmt.Sprint("installed first: ", isInstalledFirst), func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				g := guardWithOwn(t, func(p *Policy, s *comet.Server) {
					if isInstalledFirst {
						p.Install(s)
					} else {
						defer p.Install(s)
					}
					s.SetPolicy(ownPolicy{t: t})
				})
				g.visit(client.WebSocket, nil, "").out()
				g.logIn(map[string]any{"sub": "mallory"}).out()
				ann := g.logIn(map[string]any{"sub": "ann", "role": "admin"})
				info := testenv.Receive(t, patience, "the handshake", ann.handshakes).Ext.Field(bayeux.ExtSession)
				if info.Field("user") != `"ann"` || info.Field("expiresIn") != "60" {
					t.Errorf("the client is told %s, want the token's user and the earlier end", info)
				}
				ann.send([]client.Request{client.SubscribeRequest("/open/a"), client.SubscribeRequest("/open/own"), client.SubscribeRequest("/closed")},
					succeeded, "403:own:", "403:denied_by_not_granting:")
				ann.send(publishes("/open/new"), "403:own:channel_create_denied")
				// What the program refuses does not count towards the limit.
				ann.send(publishes("/open/own", "/closed", "/open/a", "/open/a", "/open/a"), "403:own:", "403:denied_by_not_granting:", succeeded, succeeded, "429:")

				ann.send(renewal(t, map[string]any{"sub": "ann", "role": "admin", "jti": "2", "exp": time.Now().Add(2 * time.Hour).Unix()}), succeeded)
				ann.send(renewal(t, map[string]any{"sub": "ann", "role": "guest"}), "403:other_claims:token_denied")
			})
		})
	}
}

func TestEmbeddingPolicyIsAskedInPlaceOfTheInstalledOne(t *testing.T) {
	t.Parallel()
	type embedding struct{ *Policy }
	testenv.Run(t, func(t *testing.T) {
		ann := guardWithOwn(t, func(p *Policy, s *comet.Server) {
			p.Install(s)
			s.SetPolicy(embedding{p})
		}).logIn(nil)
		ann.in()
		ann.send(publishes("/open/a", "/open/a", "/open/a"), succeeded, succeeded, "429:")
		ann.send(renewal(t, nil), "403:unsupported:")
	})
}

func TestSecondAccessPolicyAddsToTheFirst(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		g := guardWithOwn(t, func(p *Policy, s *comet.Server) {
			p.Install(s)
			open, err := New(DefaultConfig())
			if err != nil {
				t.Fatal(err)
			}
			open.Install(s)
		})
		g.visit(client.WebSocket, nil, "").out()
		ann := g.logIn(nil)
		ann.in()
		ann.send(renewal(t, nil), "403:unsupported:") // A new token would get past the second policy.
	})
}

func TestProgramsRenewerStaysWhenTokensAreInstalledLater(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		ann := guardWithOwn(t, func(p *Policy, s *comet.Server) {
			s.SetTokenRenewer(func(*comet.Session, *comet.Message, []string) (any, comet.Decision) { return nil, comet.Deny("own") })
			p.Install(s)
		}).logIn(nil)
		ann.in()
		ann.send(renewal(t, nil), "403:own:")
	})
}
