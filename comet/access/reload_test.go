package access

import (
	"crypto/ecdsa"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/MicahParks/jwkset"
	"github.com/golang-jwt/jwt/v5"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/backend"
	"github.com/halleycomet/halley/internal/sessionnote"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// understandsRevocations is the ext of a client that can be told that a subscription has ended.
const understandsRevocations = `{"halley.session":{}}`

// openRules returns rules that let anyone subscribe to the channels.
func openRules(channels ...string) string {
	text := "rules:\n"
	for _, channel := range channels {
		text += fmt.Sprintf("- {channel: %s, allow: [subscribe], who: anyone}\n", channel)
	}
	return text
}

// connected returns the session of a new client that has subscribed to the channels.
func (g *guarded) connected(ext string, channels ...string) *comet.Session {
	g.t.Helper()
	v := g.visit(client.WebSocket, inExt(ext), "")
	var id string
	select {
	case reply := <-v.handshakes:
		id = reply.ClientID
	case <-time.After(patience):
		g.t.Fatal("the handshake got no reply")
	}
	for _, channel := range channels {
		if err := v.Subscribe(g.t.Context(), channel); err != nil {
			g.t.Fatal(err)
		}
	}
	return g.server.Session(id)
}

func (g *guarded) expectSession(when string, s *comet.Session, wantEnd sessionnote.EndReason, wantChannels ...string) {
	g.t.Helper()
	synctest.Wait()
	isLive := g.server.Session(s.ID()) != nil
	if got := sessionnote.EndReasonOf(s); got != wantEnd || isLive != (wantEnd == sessionnote.None) {
		g.t.Errorf("%s: got the end %v and live %v, want the end %v", when, got, isLive, wantEnd)
	}
	if got := slices.Sorted(slices.Values(s.Subscriptions())); isLive && !slices.Equal(got, wantChannels) {
		g.t.Errorf("%s: got the subscriptions %q, want %q", when, got, wantChannels)
	}
}

func TestChangedRulesEndWhatTheyDeny(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		path := file(t, "rules", []byte(openRules("/news/**", "/sport")))
		g := guard(t, func(c *Config) { c.RulesFile = path })
		told := g.connected(understandsRevocations, "/news/*", "/news/local", "/sport")
		plain, untouched := g.connected("{}", "/sport"), g.connected("{}", "/news/local")

		overwrite(t, path, openRules("/news/local"))
		awaitReload()
		g.expectSession("after one reading", plain, sessionnote.None, "/sport")
		awaitReload()
		g.expectSession("a client that can be told", told, sessionnote.None, "/news/local")
		g.expectSession("a plain client", plain, sessionnote.Revoked)
		g.expectSession("a client that has lost nothing", untouched, sessionnote.None, "/news/local")
	})
}

func TestHalfWrittenRulesEndNothing(t *testing.T) {
	t.Parallel()
	whole, half := openRules("/news", "/sport"), openRules("/news")
	for name, readings := range map[string][]string{
		"completed at once":       {half, whole},
		"unreadable in the midst": {half, half + "- {chan", half + "- {channel: /sp", whole},
		"rewritten all the time":  {half, whole + "#1", half, whole + "#2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				path := file(t, "rules", []byte(whole))
				g := guard(t, func(c *Config) { c.RulesFile = path })
				s := g.connected("{}", "/sport")
				for _, text := range readings {
					overwrite(t, path, text)
					awaitReload()
				}
				time.Sleep(time.Minute)
				g.expectSession("at the end", s, sessionnote.None, "/sport")
			})
		})
	}
}

// A generator may write a new timestamp into the file more often than it is read.
func TestRulesThatKeepChangingReachSessions(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		path := file(t, "rules", []byte(openRules("/news", "/sport")))
		g := guard(t, func(c *Config) { c.RulesFile = path })
		s := g.connected("{}", "/sport")
		for n := range 2 {
			overwrite(t, path, openRules("/news")+fmt.Sprint("# ", n))
			awaitReload()
		}
		g.expectSession("after two readings", s, sessionnote.Revoked)
	})
}

func TestSessionEndsIfItsSubscriptionNowNeedsTheBackend(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		path := file(t, "rules", []byte(openRules("/news")))
		application, err := backend.New(backend.Config{URL: "http://backend.invalid", Secret: "whsec_" + strings.Repeat("a", 32)}, new(comet.DefaultConfig()))
		if err != nil {
			t.Fatal(err)
		}
		g := guard(t, func(c *Config) { c.RulesFile, c.Backend = path, application })
		s := g.connected(understandsRevocations, "/news")
		overwrite(t, path, "rules: [{channel: /news, ask: [subscribe], who: anyone}]")
		awaitReload()
		awaitReload()
		g.expectSession("after the change", s, sessionnote.Revoked)
	})
}

func extWith(token string) string { return `{"token":"` + token + `"}` }

func TestRemovedKeyEndsItsSessions(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		leakedKey := mustEC()
		kept, leaked := jwk(&ecKey.PublicKey, jwkset.JWKMetadataOptions{}), jwk(&leakedKey.PublicKey, jwkset.JWKMetadataOptions{})
		path := file(t, "keys", set(kept, leaked))
		g := guard(t, func(c *Config) { c.JWKSFile, c.Anonymous = path, true })
		thief := g.connected(extWith(sign(t, jwt.SigningMethodES256, leakedKey, withClaims(nil), nil)))
		user, visitor := g.connected(extWith(token(t, nil))), g.connected("{}")

		for _, keys := range [][]byte{set(kept), set(leaked, kept), set(kept)} {
			overwrite(t, path, string(keys))
			awaitReload()
			g.expectSession("while no two readings lack the key", thief, sessionnote.None)
		}
		awaitReload()
		g.expectSession("signed with the removed key", thief, sessionnote.KeyRemoved)
		g.expectSession("signed with the other key", user, sessionnote.None)
		g.expectSession("without a token", visitor, sessionnote.None)
	})
}

func TestKeyThatAProviderWithdrawsEndsItsSessions(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		keys, token := keyPair(t, "1")
		others, _ := keyPair(t, "2")
		g, provider := guardByURL(t, keys)
		s := g.connected(extWith(token))
		for _, outage := range []string{"hang", "<html>", `{"keys":[]}`} {
			provider.body.Store(outage)
			time.Sleep(refreshPeriod + time.Minute)
			g.expectSession("while the provider responds with "+outage, s, sessionnote.None)
		}
		provider.body.Store(others)
		time.Sleep(2 * fetchPause)
		g.expectSession("after the withdrawal", s, sessionnote.KeyRemoved)
	})
}

// Neither a key that one reading lacks nor the token's age is a reason, even while the sessions of another key end.
func TestRemovedKeyEndsNoOtherSession(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		jwkOf := func(k *ecdsa.PrivateKey) jwkset.JWKMarshal { return jwk(&k.PublicKey, jwkset.JWKMetadataOptions{}) }
		lastKey := mustEC()
		kept, removed, last := jwkOf(ecKey), jwkOf(mustEC()), jwkOf(lastKey)
		path := file(t, "keys", set(kept, removed, last))
		g := guard(t, func(c *Config) { c.JWKSFile, c.EndExpired, c.Leeway = path, false, 0 })
		expired := g.connected(extWith(token(t, jwt.MapClaims{"exp": time.Now().Add(2 * time.Second).Unix()})))
		cutOff := g.connected(extWith(sign(t, jwt.SigningMethodES256, lastKey, withClaims(nil), nil)))

		for _, keys := range [][]byte{set(kept, last), set(kept), set(kept, last)} {
			overwrite(t, path, string(keys))
			awaitReload()
		}
		g.expectSession("with an expired token", expired, sessionnote.None)
		g.expectSession("with the key that one reading lacked", cutOff, sessionnote.None)
	})
}

func TestChangedRulesJudgeEachUserByTheClaims(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		path := file(t, "rules", []byte(openRules("/staff")))
		g := guard(t, func(c *Config) { c.KeyFile, c.RulesFile = file(t, "ec.pem", ecPublic), path })
		staff := g.connected(extWith(token(t, jwt.MapClaims{"role": "staff"})), "/staff")
		guest := g.connected(extWith(token(t, jwt.MapClaims{"role": "guest"})), "/staff")
		overwrite(t, path, "rules: [{channel: /staff, allow: [subscribe], claims: [{name: role, equals: staff}]}]")
		awaitReload()
		awaitReload()
		g.expectSession("with the claim", staff, sessionnote.None, "/staff")
		g.expectSession("without the claim", guest, sessionnote.Revoked)
	})
}

// generousPolicy allows subscribes beyond the rules.
type generousPolicy struct{ *Policy }

func (generousPolicy) CanSubscribe(*comet.Session, string, *comet.Message) comet.Decision {
	return comet.Allow()
}

func TestChangedRulesSpareWhatTheyNeverDecided(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		path := file(t, "rules", []byte(openRules("/news", "/sport")))
		g := guardBy(t, func(p *Policy, s *comet.Server) {
			p.Install(s)
			s.SetPolicy(generousPolicy{p})
		}, func(c *Config) { c.RulesFile = path })
		remote, local := g.connected(understandsRevocations, "/extra", "/sport"), g.server.NewLocalSession()
		if err := local.Handshake(""); err != nil {
			t.Fatal(err)
		}
		if err := local.Subscribe("/sport", func(*bayeux.Message) {}); err != nil {
			t.Fatal(err)
		}
		overwrite(t, path, openRules("/news"))
		awaitReload()
		awaitReload()
		g.expectSession("a client", remote, sessionnote.None, "/extra")
		if s := local.Session(); s == nil || !s.Subscribed("/sport") {
			t.Error("the local session has lost its subscription, want it kept")
		}
	})
}

func TestRulesThatAreNestedTooDeeplyLeaveTheFormerOnes(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		path := file(t, "rules", []byte(openRules("/news")))
		g := guard(t, func(c *Config) { c.RulesFile = path })
		overwrite(t, path, "rules: "+strings.Repeat("[", 300)+strings.Repeat("]", 300))
		awaitReload()
		awaitReload()
		if got := fmt.Sprint(g.logged.All()); !strings.Contains(got, path) || !strings.Contains(got, "more than 100 levels") {
			t.Errorf("got the log %.1000s, want the file's name and the limit", got)
		}
		g.expectSession("after the reload", g.connected("{}", "/news"), sessionnote.None, "/news")
	})
}

func TestRulesThatStayInForceApplyWhenTheirFileBreaks(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		path := file(t, "rules.yaml", []byte(openRules("/a", "/b")))
		session := guard(t, func(c *Config) { c.RulesFile = path }).connected(understandsRevocations, "/a", "/b")
		for _, text := range []string{openRules("/a"), "rules: ["} {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			time.Sleep(watchPeriod)
		}
		time.Sleep(time.Minute)
		if got := session.Subscriptions(); len(got) != 1 {
			t.Errorf("the session has the subscriptions %q, want only /a", got)
		}
	})
}
