package comet

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"unicode/utf8"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestPolicyOnHandshakes(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		var seen []string
		f := startRegistered(t, func(s *Server) {
			s.SetPolicy(strict{handshake: func(session *Session, m *Message) Decision {
				if s.Session(session.ID()) != nil {
					t.Error("the session is known already")
				}
				seen = append(seen, m.Header("authorization")+" "+m.Cookie("b")+" "+m.RemoteAddr().Network())
				switch m.ExtField("token").Text() {
				case "good":
					session.SetAttribute("user", "ann")
					return Decision{Allowed: true, Ext: `{"user":"ann"}`}
				case "later":
					return Decision{Reason: "busy", Advice: &bayeux.Advice{Reconnect: bayeux.ReconnectRetry, Timeout: -1}}
				case "fault":
					panic("a fault")
				}
				return Decision{Ext: `{"realm":"r"}`}
			}})
		})
		shake := func(token string) string {
			return f.request("POST", "/cometd", `[{"channel":"/meta/handshake","ext":{"token":"`+token+`"}}]`,
				"Authorization: Bearer x", "Cookie: a=1; b=2").body
		}
		good := shake("good")
		mustHold(t, good, `"successful":true`, `"ext":{"user":"ann"}`)
		if f.Session(clientID(t, good)).Attribute("user") != "ann" {
			t.Error("the attribute is lost")
		}
		mustBe(t, shake("bad"), `[{"channel":"/meta/handshake","successful":false,"error":"403::handshake_denied","advice":{"reconnect":"none","interval":0},"ext":{"realm":"r"}}]`)
		mustBe(t, shake("later"), `[{"channel":"/meta/handshake","successful":false,"error":"403:busy:handshake_denied","advice":{"reconnect":"retry","interval":0}}]`)
		mustHold(t, shake("fault"), `"error":"500::internal_error"`, `"reconnect":"none"`)
		if n := f.refusals(refusedPolicy); n != 3 {
			t.Errorf("%v refusals", n)
		}
		if f.Sessions() != 1 {
			t.Errorf("%d sessions", f.Sessions())
		}
		c := f.ws("Authorization: Bearer y", "Cookie: b=3")
		c.say(`[{"channel":"/meta/handshake"}]`)
		mustHold(t, c.hear(), "handshake_denied")
		if got := seen[0] + "," + seen[4]; !strings.HasPrefix(got, "Bearer x 2 ") || !strings.Contains(got, ",Bearer y 3 ") {
			t.Errorf("the policy saw %q", got)
		}
	})
}

func TestPolicyOnChannels(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		var mu sync.Mutex
		var asked []string
		note := func(what string, deny func(string) Decision) func(*Session, string, *Message) Decision {
			return func(s *Session, c string, m *Message) Decision {
				mu.Lock()
				defer mu.Unlock()
				if m.From != s {
					t.Errorf("%s: from %v, session %v", what, m.From, s)
				}
				asked = append(asked, what+" "+c)
				return deny(c)
			}
		}
		f := startRegistered(t, func(s *Server) {
			s.SetPolicy(strict{
				create: note("create", func(c string) Decision { return Decision{Allowed: !strings.HasPrefix(c, "/new")} }),
				subscribe: note("subscribe", func(c string) Decision {
					if c == "/private" {
						return Deny("members: only")
					}
					return Allow()
				}),
				publish: note("publish", func(c string) Decision { return Decision{Allowed: c != "/quiet" && c != "/service/quiet"} }),
			})
		})
		id := f.unconnected("/room")
		for _, c := range []struct{ message, want string }{
			{`{"channel":"/meta/subscribe","clientId":"%","subscription":"/new/a"}`, `"403:denied_by_security_policy:create_denied"`},
			{`{"channel":"/new/b","clientId":"%","data":1}`, `"403:denied_by_security_policy:channel_create_denied"`},
			{`{"channel":"/meta/subscribe","clientId":"%","subscription":"/private"}`, `"403:members  only:subscribe_denied"`},
			{`{"channel":"/quiet","clientId":"%","data":1}`, `"403:denied_by_security_policy:publish_denied"`},
			{`{"channel":"/service/quiet","clientId":"%","data":1}`, `"403:denied_by_security_policy:publish_denied"`},
			{`{"channel":"/room","clientId":"%","data":1}`, `[{"channel":"/room","data":1},{"channel":"/room","successful":true}]`},
		} {
			mustHold(t, f.post(id, "["+c.message+"]"), c.want)
		}
		mustBe(t, strings.Join(asked, ", "), "create /room, subscribe /room, create /new/a, create /new/b, create /private, subscribe /private, "+
			"create /quiet, publish /quiet, create /service/quiet, publish /service/quiet, publish /room")
		if f.Session(id).Subscriptions()[0] != "/room" || len(f.Session(id).Subscriptions()) != 1 {
			t.Errorf("subscriptions %q", f.Session(id).Subscriptions())
		}

		// A channel about which the program said something exists.
		quiet, err := f.Channel("/new/c")
		if err != nil {
			t.Fatal(err)
		}
		quiet.SetPersistent(true)
		mustHold(t, f.post(id, `[{"channel":"/new/c","clientId":"%","data":1}]`), `"successful":true`)
		quiet.SetPersistent(false)
		mustHold(t, f.post(id, `[{"channel":"/new/c","clientId":"%","data":1}]`), "create_denied")
	})
}

func TestAuthorizers(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := startRegistered(t, func(s *Server) {
			for pattern, a := range map[string]Authorizer{
				"/open/**":     GrantTo(OperationSubscribe | OperationCreate),
				"/open/talk":   GrantTo(OperationPublish),
				"/open/never":  func(Operation, string, *Session, *Message) Verdict { return Refuse("narrow") },
				"/both/**":     func(Operation, string, *Session, *Message) Verdict { return Refuse("wide") },
				"/both/a":      func(Operation, string, *Session, *Message) Verdict { return Refuse("narrow") },
				"/closed/**":   GrantTo(0),
				"/closed/x":    GrantTo(OperationPublish | OperationCreate),
				"/service/**":  GrantTo(OperationPublish),
				"/never/fault": func(Operation, string, *Session, *Message) Verdict { panic("a fault") },
				"/never/*": func(op Operation, channel string, s *Session, m *Message) Verdict {
					if op == OperationSubscribe && m.ExtField("key") == "" {
						return Refuse("no key")
					}
					return Grant()
				},
			} {
				c, err := s.Channel(pattern)
				if err != nil {
					t.Fatal(err)
				}
				c.AddAuthorizer(a)
			}
		})
		id := f.connected()
		subscribe := func(channel string) string {
			return `{"channel":"/meta/subscribe","clientId":"%","subscription":"` + channel + `"}`
		}
		publish := func(channel string) string { return `{"channel":"` + channel + `","clientId":"%","data":1}` }
		const ok = `"successful":true`
		for _, c := range []struct{ message, want string }{
			{publish("/free"), ok},
			{subscribe("/open/a"), ok},
			{publish("/open/a"), "403:denied_by_not_granting:publish_denied"},
			{publish("/open/talk"), ok},
			{subscribe("/open/never"), "403:narrow:subscribe_denied"}, // although a wider one grants
			{subscribe("/both/a"), "403:wide:subscribe_denied"},       // the widest is asked first
			{publish("/closed/a"), "403:denied_by_not_granting:channel_create_denied"},
			{subscribe("/closed/x"), "403:denied_by_not_granting:subscribe_denied"},
			{publish("/closed/x"), ok},
			{publish("/service/any"), "403:denied_by_not_granting:channel_create_denied"},
			{subscribe("/never/a"), "403:no key:subscribe_denied"},
			{`{"channel":"/meta/subscribe","clientId":"%","subscription":"/never/a","ext":{"key":1}}`, ok},
			{publish("/never/fault"), "500::internal_error"},
			{publish("/never/a"), ok},
		} {
			if got := f.post(id, "["+c.message+"]"); !strings.Contains(got, c.want) {
				t.Errorf("%s: %s lacks %s", c.message, got, c.want)
			}
		}
		// It is the pattern's own authorizer that counts for the pattern.
		mustHold(t, f.post(id, "["+subscribe("/closed/*")+"]"), "403:denied_by_not_granting:create_denied")
	})
}

func TestAuthorizerRemoved(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := startRegistered(t, nil)
		c, _ := f.Channel("/a/**")
		remove := c.AddAuthorizer(GrantTo(0))
		id := f.connected()
		mustHold(t, f.post(id, `[{"channel":"/a/b","clientId":"%","data":1}]`), "denied_by_not_granting")
		remove()
		mustHold(t, f.post(id, `[{"channel":"/a/b","clientId":"%","data":1}]`), `"successful":true`)
		if f.hasPolicyOrAuthorizers() || f.hasCallbacks() || c.Exists() {
			t.Error("something is left")
		}
	})
}

func TestRefusalsAreKept(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := startPrepared(t, func(c *Config) { c.MaxSubscriptions = 1 }, func(s *Server) {
			closed, err := s.Channel("/closed")
			if err != nil {
				t.Fatal(err)
			}
			closed.AddAuthorizer(GrantTo(0))
		})
		id := f.connected("/a")
		f.post(id, `[{"channel":"/a","clientId":"%","data":1},{"channel":"/closed","clientId":"another","data":1},
		{"channel":"/meta/unsubscribe","clientId":"%"}]`)
		if f.Session(id).Refusals() != nil || f.session(id).extras.Load() != nil {
			t.Fatalf("something is kept without a refusal: %v", f.Session(id).Refusals())
		}

		answer := f.post(id, `[{"channel":"/meta/subscribe","clientId":"%","subscription":"/closed"},
		{"channel":"/meta/subscribe","clientId":"%","subscription":["/a","/b"]},
		{"channel":"/closed","clientId":"%","data":1},
		{"channel":"/oort/cloud","clientId":"%","data":1},
		{"channel":"no\nchannel","clientId":"%","data":1}]`)
		first, got := f.Session(id).Refusals(), ""
		for _, r := range first {
			got += fmt.Sprintf("%s %s;", r.Operation, r.Channel)
			mustHold(t, answer, `"error":"`+string(r.Error)+`"`)
		}
		mustBe(t, got, `subscribe /closed;subscribe ["/a","/b"];publish /closed;publish /oort/cloud;`+"publish no\nchannel;")

		for i := range 20 {
			f.post(id, fmt.Sprintf(`[{"channel":"/%02d%s","clientId":"%%","data":1}]`, i, strings.Repeat("é", 5000)))
		}
		last := f.Session(id).Refusals()
		if len(last) != maxRefusals || first[0].Channel != "/closed" {
			t.Fatalf("%d are kept; the earlier result begins with %s", len(last), first[0].Channel)
		}
		for i, r := range last {
			if !strings.HasPrefix(r.Channel, fmt.Sprint("/", 12+i)) || len(r.Channel) > maxRefusalText || !utf8.ValidString(r.Channel) {
				t.Errorf("%d: %q", i, r.Channel)
			}
		}
	})
}

func TestPatternNeedsTheConsentOfTheAuthorizersThatItCovers(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		removeGames := f.channel("/games/*").AddAuthorizer(GrantTo(0))
		f.channel("/rooms/staff").AddAuthorizer(GrantTo(0))
		f.channel("/news/today").AddAuthorizer(GrantTo(OperationSubscribe))
		id := f.connected()
		subscribe := func(pattern, want string) {
			t.Helper()
			mustHold(t, f.post(id, `[{"channel":"/meta/subscribe","clientId":"%","subscription":"`+pattern+`"}]`), want)
		}
		for _, pattern := range []string{"/games/**", "/rooms/*", "/rooms/**", "/**"} {
			subscribe(pattern, "403:denied_by_not_granting:subscribe_denied")
		}
		for _, pattern := range []string{"/*", "/news/**", "/rooms/staff/*", "/games/1/*"} {
			subscribe(pattern, `"successful":true`)
		}
		removeGames()
		subscribe("/games/**", `"successful":true`)
	})
}

// No pattern brings the messages of a service.
func TestAuthorizerOfAServiceGuardsNoPattern(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		f.channel("/service/admin").AddAuthorizer(GrantTo(0))
		mustHold(t, f.post(f.connected(), `[{"channel":"/meta/subscribe","clientId":"%","subscription":"/**"}]`), `"successful":true`)
	})
}

func TestRunWarnsOfAPolicyThatPreventsMoves(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		policy       SecurityPolicy
		isInCluster  bool
		wantWarnings int
	}{
		"a policy that cannot save a login": {strict{}, true, 1},
		"a policy that can":                 {extendingPolicy{}, true, 0},
		"no cluster":                        {strict{}, false, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				core, logs := observer.New(zap.WarnLevel)
				srv := newServer(t, func(cfg *Config) { cfg.Log = zap.New(core) })
				srv.SetPolicy(c.policy)
				if c.isInCluster {
					srv.mover = &mover{srv: srv}
				}
				ended, cancel := context.WithCancel(t.Context())
				cancel()
				if err := srv.Run(ended); err != nil {
					t.Fatal(err)
				}
				if got := logs.FilterMessageSnippet("sessions will not move").Len(); got != c.wantWarnings {
					t.Errorf("got %d warnings, want %d", got, c.wantWarnings)
				}
			})
		})
	}
}
