package access

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/sessionnote"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// denied returns a new client whose subscribes to the channels were refused.
func (g *guarded) denied(channels ...string) (*comet.Session, *visitor) {
	g.t.Helper()
	v := g.visit(client.WebSocket, inExt("{}"), "")
	s := g.server.Session((<-v.handshakes).ClientID)
	for _, channel := range channels {
		if err := v.Subscribe(g.t.Context(), channel); err == nil {
			g.t.Fatalf("the subscribe to %s has succeeded, want a refusal", channel)
		}
	}
	return s, v
}

// reloadTwice changes a file, and waits for the reading that confirms the change.
func reloadTwice(t *testing.T, path, text string) {
	t.Helper()
	overwrite(t, path, text)
	awaitReload()
	awaitReload()
}

func TestRulesThatGrantADeniedSubscriptionEndItsSession(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		path := file(t, "rules", []byte(openRules("/news", "/sport")))
		g := guard(t, func(c *Config) { c.RulesFile = path })
		revoked, untouched := g.connected(understandsRevocations, "/sport"), g.connected("{}", "/news")
		reloadTwice(t, path, openRules("/news"))
		refused, _ := g.denied("/sport")
		stillDenied, _ := g.denied("/secret")
		resubscribed, eager := g.denied("/sport")
		unsubscribed, tired := g.denied("/sport")
		_ = tired.Unsubscribe(t.Context(), "/sport") // It fails, because the channel does not exist.
		publisher, writer := g.denied()
		_ = writer.Publish(t.Context(), "/sport", "1")

		reloadTwice(t, path, openRules("/news", "/weather"))
		g.expectSession("after an unrelated grant", refused, sessionnote.None)

		overwrite(t, path, openRules("/news", "/sport"))
		awaitReload()
		if err := eager.Subscribe(t.Context(), "/sport"); err != nil {
			t.Fatal(err)
		}
		awaitReload()
		g.expectSession("whose subscription was ended", revoked, sessionnote.RulesChanged)
		g.expectSession("whose subscribe was refused", refused, sessionnote.RulesChanged)
		g.expectSession("that was denied nothing", untouched, sessionnote.None, "/news")
		g.expectSession("that is still denied", stillDenied, sessionnote.None)
		g.expectSession("that has subscribed since", resubscribed, sessionnote.None, "/sport")
		g.expectSession("that has unsubscribed", unsubscribed, sessionnote.None)
		g.expectSession("that has only published", publisher, sessionnote.None)
	})
}

func TestRulesThatGrantADeniedCreationEndItsSession(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		rules := openRules("/sport") + "- {channel: %s, allow: [create], who: anyone}"
		path := file(t, "rules", fmt.Appendf(nil, rules, "/sprot"))
		g := guard(t, func(c *Config) { c.RulesFile = path })
		s, _ := g.denied("/sport")
		reloadTwice(t, path, fmt.Sprintf(rules, "/spotr"))
		g.expectSession("while the creation is denied", s, sessionnote.None)
		reloadTwice(t, path, fmt.Sprintf(rules, "/sport"))
		g.expectSession("when it is granted", s, sessionnote.RulesChanged)
	})
}

// stingyPolicy denies every subscribe.
type stingyPolicy struct{ comet.DefaultPolicy }

func (stingyPolicy) CanSubscribe(*comet.Session, string, *comet.Message) comet.Decision {
	return comet.Deny("denied_by_not_granting")
}

func TestChangedRulesSpareASessionThatTheProgramHasDenied(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		path := file(t, "rules", []byte(openRules("/news")))
		g := guardBy(t, func(p *Policy, s *comet.Server) {
			p.Install(s)
			s.SetPolicy(stingyPolicy{})
		}, func(c *Config) { c.RulesFile = path })
		s, _ := g.denied("/news", "/sport")
		reloadTwice(t, path, openRules("/news", "/sport"))
		g.expectSession("after the change", s, sessionnote.None)
	})
}

func TestDenialsAreOutdatedOnlyByRulesThatMayGrantMore(t *testing.T) {
	t.Parallel()
	const asking = "rules: [{channel: /room/*, ask: [subscribe], who: anyone}]"
	closed, other, open := openRules("/news"), openRules("/sport"), openRules("/room/*")
	for name, c := range map[string]struct {
		deniedBy []string // Each of these rules denies a number of rooms.
		rooms    int
		prefix   string
		now      string
		want     bool
	}{
		"the backend is now asked":             {[]string{closed}, 1, "", asking, true},
		"the backend is still asked":           {[]string{asking}, 1, "", asking + "\n#", false},
		"the backend is no longer asked":       {[]string{asking}, 1, "", open, true},
		"a full list":                          {[]string{closed}, maxDenials, "", other, false},
		"an overflow and other rules":          {[]string{closed}, maxDenials + 1, "", other, true},
		"an overflow and a new comment":        {[]string{closed}, maxDenials + 1, "", closed + "# 2", false},
		"an overflow under earlier rules":      {[]string{closed, other}, maxDenials + 1, "", other, true},
		"an overflow of the backend's denials": {[]string{asking}, maxDenials + 1, "", other, false},
		"a long name":                          {[]string{closed}, 1, strings.Repeat("x", maxDeniedChannel), other, true},
	} {
		parse := func(text string) *Rules {
			r, err := ParseRules([]byte(text))
			if err != nil {
				t.Fatal(err)
			}
			return r
		}
		var d denialList
		for _, text := range c.deniedBy {
			r := parse(text)
			for n := range c.rooms {
				channel := fmt.Sprint("/room/", c.prefix, n)
				d.add(r, denial{channel, Subscribe, r.permissionTo(Subscribe, channel, nil)})
			}
		}
		if got := d.areOutdated(parse(c.now), nil); got != c.want || len(d.List) > maxDenials {
			t.Errorf("%s: got outdated %v with %d denials, want %v with at most %d", name, got, len(d.List), c.want, maxDenials)
		}
	}
}

func TestDenialsMoveWithTheirSession(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		path := file(t, "rules", []byte(openRules("/news")))
		g := guard(t, func(c *Config) { c.RulesFile = path })
		leaving, _ := g.denied("/sport")
		login, ok := g.policy.Save(leaving)
		arriving := g.connected("{}")
		if !ok || !g.policy.Restore(arriving, login) {
			t.Fatal("the session cannot move to a comet with the same rules")
		}
		reloadTwice(t, path, openRules("/sport"))
		time.Sleep(time.Second)
		g.expectSession("after its move and a grant", arriving, sessionnote.RulesChanged)
		if g.policy.Restore(g.connected("{}"), login) {
			t.Error("a comet that grants the subscription has accepted the session, want a handshake")
		}
	})
}
