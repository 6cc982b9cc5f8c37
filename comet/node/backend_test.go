package node_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/access"
	"github.com/halleycomet/halley/comet/backend"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/net/testhook"
	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const askingRules = `rules:
  - {channel: /rooms/*, ask: [subscribe, publish], allow: [create], who: anyone}
  - {channel: /rooms/lobby, allow: [subscribe], who: anyone}
  - {channel: "/user/{sub}", allow: [subscribe, create]}
  - {channel: /staff, allow: [subscribe, create], claims: [{name: role, equals: staff}]}
  - {channel: /service/open/*, allow: [publish], who: authenticated}
`

// application is a node in virtual time, and the backend that it asks.
type application struct {
	t       *testing.T
	node    *node.Node
	host    string
	rules   string
	browser *memnet.Host
	logged  *observer.ObservedLogs

	mu     sync.Mutex
	status int
	broken int // the status for /rooms/broken, if it differs
	body   string
	delay  time.Duration
	asked  []string
}

func (a *application) RoundTrip(r *http.Request) (*http.Response, error) {
	var question struct {
		Type string
		Data json.RawMessage
	}
	if err := json.NewDecoder(r.Body).Decode(&question); err != nil {
		return nil, err
	}
	a.mu.Lock()
	a.asked = append(a.asked, question.Type+" "+string(question.Data))
	answer, delay := &http.Response{StatusCode: a.status, Header: http.Header{"Content-Type": {"text/html"}}, Body: io.NopCloser(strings.NewReader(a.body))}, a.delay
	if status := a.broken; status != 0 && strings.Contains(string(question.Data), "/broken") {
		answer.StatusCode = status
	}
	a.mu.Unlock()
	select {
	case <-time.After(delay):
		return answer, nil
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

func (a *application) answers(status int, body string, delay time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.status, a.body, a.delay = status, body, delay
}

// wasAsked checks the requests since its last call.
func (a *application) wasAsked(want ...string) {
	a.t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	if !slices.Equal(a.asked, want) {
		a.t.Errorf("the backend was asked %q, want %q", a.asked, want)
	}
	a.asked = nil
}

const (
	isAnn      = `{"user":"ann","expires_in":60,"claims":{"role":"staff","sub":"bob"},"allow":true,"data":"done"}`
	aboutLogin = `handshake {"cookie":"hunter2","cookie_header":"login=hunter2"}`
	hello      = `{"channel":"/meta/handshake"}`
	fayeHello  = `{"channel":"/meta/handshake","supportedConnectionTypes":["in-process"]}`
)

// newApplication runs a comet with a fake backend. It must be called in testenv.Run.
func newApplication(t *testing.T, change func(*node.Config)) *application {
	return newPreparedApplication(t, change, func(*application) {})
}

// newPreparedApplication calls prepare before the node runs.
func newPreparedApplication(t *testing.T, change func(*node.Config), prepare func(*application)) *application {
	network := testenv.Network(t)
	network.SetLatency(time.Millisecond)
	host := network.Host("comet")
	ln, err := host.Listen(host.Addr(8081))
	if err != nil {
		t.Fatal(err)
	}
	core, logged := observer.New(zap.DebugLevel)
	a := &application{t: t, host: ln.Addr().String(), rules: filepath.Join(t.TempDir(), "rules.yaml"), browser: network.Host("browser"), logged: logged}
	a.answers(200, isAnn, 0)
	a.writeRules(`rules: [{channel: /a, allow: [publish], who: anyone}]`)
	cfg := node.Config{Listener: ln, Log: zap.New(core), Access: new(access.DefaultConfig()), Backend: backend.Config{
		URL: "https://app.example", Secret: "whsec_" + strings.Repeat("A", 32), Transport: a,
		Cookie: "login", Channels: []string{"/service/**", "/service/open/help"},
	}}
	cfg.Access.RulesFile = a.rules
	if change != nil {
		change(&cfg)
	}
	if cfg.Backend.URL != "" {
		a.writeRules(askingRules)
	}
	a.node, err = node.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	prepare(a)
	done := make(chan error)
	go func() { done <- a.node.Run(testhook.WithHost(t.Context(), host)) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
		if text := fmt.Sprint(logged.All()); strings.Contains(text, "hunter2") {
			t.Errorf("the log has the cookie: %s", text)
		}
	})
	return a
}

func (a *application) writeRules(text string) {
	if err := os.WriteFile(a.rules, []byte(text), 0o600); err != nil {
		a.t.Fatal(err)
	}
}

func (a *application) header(origin string) http.Header {
	return http.Header{"Origin": {origin}, "Cookie": {"other=private; login=hunter2"}}
}

func (a *application) send(method, query, body string, header http.Header) string {
	a.t.Helper()
	request, _ := http.NewRequest(method, "http://"+a.host+"/cometd"+query, strings.NewReader(body))
	request.Header = header
	answer, err := (&http.Transport{DialContext: a.browser.DialContext, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		a.t.Fatal(err)
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	return string(text)
}

// post sends messages from the application's own page, and checks that the answer has each of want.
func (a *application) post(messages string, want ...string) string {
	a.t.Helper()
	got := a.send(http.MethodPost, "", "["+messages+"]", a.header("http://"+a.host))
	for _, part := range want {
		if !strings.Contains(got, part) {
			a.t.Errorf("%.200s: the answer lacks %s: %s", messages, part, got)
		}
	}
	return got
}

const succeeded = `"successful":true`

// visit is a session. Its methods return messages.
type visit string

func (a *application) login(handshake string) visit {
	a.t.Helper()
	replies, _ := bayeux.Parse([]byte(a.post(handshake, succeeded)))
	a.wasAsked(aboutLogin)
	v := visit(replies[0].ClientID)
	a.post(v.connect(), succeeded)
	return v
}

func (v visit) connect() string { return fmt.Sprintf(`{"channel":"/meta/connect","clientId":%q}`, v) }

func (v visit) subscribe(channel string) string {
	return fmt.Sprintf(`{"channel":"/meta/subscribe","clientId":%q,"subscription":%q}`, v, channel)
}

func (v visit) publish(channel string) string {
	return fmt.Sprintf(`{"channel":%q,"clientId":%q,"id":"7","data":[1]}`, channel, v)
}

func TestCookieGivesAUserUntilItExpires(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, func(c *node.Config) { c.UserClaim, c.Access.EndExpired = "mail", false })
		start := time.Now()
		ann := a.login(hello)
		a.post(ann.subscribe("/user/ann"), succeeded)
		a.post(ann.subscribe("/staff"), succeeded)
		a.post(ann.subscribe("/user/bob"), "403:")
		if n := len(a.node.Seti().Sessions("ann")); n != 1 {
			a.t.Errorf("ann has %d sessions", n)
		}
		for time.Since(start) < time.Hour && strings.Contains(a.post(ann.connect()), succeeded) {
		}
		if lived := time.Since(start); lived < 48*time.Second || lived > time.Minute+20*time.Millisecond {
			a.t.Errorf("the session has lived for %v", lived)
		}
		a.answers(401, "", 0)
		a.post(hello, `"403::handshake_denied"`, `"reconnect":"none"`)
		a.answers(200, `{"user":null}`, 0)
		a.post(hello, `"403::handshake_denied"`, `"reconnect":"none"`)
	})
}

func TestTokenComesBeforeTheCookie(t *testing.T) {
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte(strings.Repeat("k", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, func(c *node.Config) { c.Access.SecretFile = key })
		a.post(`{"channel":"/meta/handshake","ext":{"token":"forged"}}`, "403::handshake_denied")
		a.wasAsked()
		a.login(hello)
	})
}

func TestCookieOfAForeignPageCountsForNothing(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, nil)
		own, jsonp := "http://"+a.host, "?jsonp=f&message="+url.QueryEscape(hello)
		for name, answer := range map[string]string{
			"JSONP":                a.send(http.MethodGet, jsonp, "", http.Header{"Referer": {own}, "Cookie": a.header("")["Cookie"]}),
			"JSONP with an origin": a.send(http.MethodGet, jsonp, "", a.header(own)),
			"no origin":            a.send(http.MethodPost, "", hello, a.header("")),
			"a sandbox":            a.send(http.MethodPost, "", hello, a.header("null")),
			"another origin":       a.send(http.MethodPost, "", hello, a.header("http://evil.example")),
			"too long a cookie":    a.send(http.MethodPost, "", hello, http.Header{"Origin": {own}, "Cookie": {"login=" + strings.Repeat("a", 4097)}}),
			"no cookie":            a.send(http.MethodPost, "", hello, http.Header{"Origin": {own}}),
		} {
			if !strings.Contains(answer, "handshake_denied") && !strings.Contains(answer, "origin is not allowed") {
				a.t.Errorf("%s: %s", name, answer)
			}
		}
		a.wasAsked()
	})
}

func TestVisitorsAreAnonymous(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, func(c *node.Config) { c.Access.Anonymous = true })
		replies, _ := bayeux.Parse([]byte(a.send(http.MethodPost, "", hello, a.header(""))))
		a.post(visit(replies[0].ClientID).subscribe("/rooms/1"), succeeded)
		a.wasAsked(`subscribe {"user":null,"channel":"/rooms/1"}`)
		a.answers(200, `{"user":null}`, 0)
		a.post(a.login(hello).subscribe("/staff"), "403:")
		a.answers(500, "", 0)
		a.post(hello, "backend_unavailable") // a user must not become a visitor unnoticed
	})
}

func TestRulesAskTheBackend(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, nil)
		ann := a.login(hello)
		a.post(ann.subscribe("/rooms/lobby"), succeeded)
		a.post(ann.subscribe("/rooms/**"), "403:")
		a.wasAsked()
		a.post(ann.publish("/rooms/1"), succeeded)
		a.post(ann.subscribe("/rooms/1"), succeeded)
		a.wasAsked(`publish {"user":"ann","channel":"/rooms/1","data":[1]}`, `subscribe {"user":"ann","channel":"/rooms/1"}`)

		a.answers(200, `{"allow":false}`, time.Second) // the log takes one refusal a second
		a.post(ann.subscribe("/rooms/2"), "403:denied_by_not_granting:subscribe_denied")
		if a.logged.FilterMessageSnippet("denied by the backend").Len() != 1 {
			a.t.Errorf("the log has %v", a.logged.All())
		}
		a.post(ann.publish("/rooms/1"), "403:denied_by_not_granting:publish_denied")
		a.answers(500, "", 0)
		a.post(ann.publish("/rooms/1"), "403:backend_unavailable:publish_denied")
		if answer := a.post(ann.connect(), succeeded); strings.Contains(answer, "/rooms/1") {
			a.t.Errorf("it was published: %s", answer)
		}
	})
}

func TestAskNeedsABackend(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, func(c *node.Config) { c.Backend = backend.Config{} })
		const want = "rule 1: ask: there is no backend"
		a.writeRules(askingRules)
		time.Sleep(time.Minute)
		if text := fmt.Sprint(a.logged.All()); !strings.Contains(text, want) {
			a.t.Errorf("at a reload: %s", text)
		}
		if err := (&access.Config{RulesFile: a.rules}).Validate(); !strings.Contains(fmt.Sprint(err), want) {
			a.t.Errorf("at the start: %v", err)
		}
		for _, rule := range []string{"ask: [create]", "ask: [publish], allow: [publish]"} {
			if _, err := access.ParseRules([]byte("rules: [{channel: /a, who: anyone, " + rule + "}]")); !strings.Contains(fmt.Sprint(err), "ask: ") {
				a.t.Errorf("%s: %v", rule, err)
			}
		}
	})
}

func TestUnavailableBackendSendsClientsRound(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, nil)
		for handshake, want := range map[string][2]string{
			hello:     {"403:backend_unavailable:subscribe_denied", `"reconnect":"handshake"`},
			fayeHello: {succeeded, `"reconnect":"retry"`},
		} {
			a.answers(200, isAnn, 0)
			ann := a.login(handshake)
			a.answers(200, isAnn, time.Hour)
			a.post(ann.subscribe("/rooms/1"), want[0])
			start := time.Now()
			a.answers(200, isAnn, 0)
			a.post(ann.subscribe("/user/bob"), `"successful":false`)
			if got := a.node.Server().Session(string(ann)).Subscriptions(); len(got) > 0 {
				a.t.Errorf("it has subscribed to %v", got)
			}
			a.post(ann.connect(), "402::", `"reconnect":"handshake"`)
			if pause := time.Since(start); pause < 1900*time.Millisecond || pause > 5100*time.Millisecond {
				a.t.Errorf("the pause was %v", pause)
			}
			a.answers(200, isAnn, time.Hour)
			if answer := a.post(handshake, "403:backend_unavailable:handshake_denied", want[1]); strings.Contains(answer, `"interval":0`) {
				a.t.Errorf("no pause: %s", answer)
			}
			const aboutRoom = `subscribe {"user":"ann","channel":"/rooms/1"}`
			a.wasAsked(aboutRoom, aboutRoom, aboutLogin)
		}
	})
}

func TestCallsAreAnsweredToTheCaller(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, nil)
		const help = "/service/open/help"
		ann, tab := a.login(hello), a.login(hello)
		a.post(ann.publish("/service/closed"), "publish_denied")
		a.wasAsked()
		for _, c := range []struct {
			status     int
			body, want string
		}{
			{200, isAnn, `"data":"done","id":"7","successful":true`},
			{200, `{"error":"sold out"}`, `"data":{"error":"sold out"},"id":"7","successful":false`},
			{403, "", `"data":{"error":"refused"},"id":"7","successful":false`},
			{400, "", `"data":{"error":"backend_unavailable"},"id":"7","successful":false`},
			{500, `{"error":"stack"}`, `"data":{"error":"backend_unavailable"},"id":"7","successful":false`},
		} {
			a.answers(c.status, c.body, time.Second)
			if answer := a.post(ann.publish(help)+","+ann.subscribe("/user/ann"), `"subscription"`); strings.Contains(answer, `"data"`) {
				a.t.Errorf("the subscribe has waited for the call: %s", answer)
			}
			a.post(ann.connect(), c.want)
			a.wasAsked(`call {"user":"ann","channel":"/service/open/help","data":[1]}`)
		}
		if answer := a.post(tab.connect(), succeeded); strings.Contains(answer, help) {
			a.t.Errorf("another session got %s", answer)
		}
	})
}
