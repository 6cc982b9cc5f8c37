package node_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	operatorToken  = "an-api-token-of-32-characters-.."
	watchHandshake = `{"channel":"/meta/handshake","ext":{"halley.watch":true,"halley.session":{}}}`
)

// newApplicationWithAPI is a comet with tokens, rules, presence, a small queue and the API.
func newApplicationWithAPI(t *testing.T) *application {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, tokenSecret, 0o600); err != nil {
		t.Fatal(err)
	}
	return newApplication(t, func(c *node.Config) {
		c.Name, c.APIToken, c.PresenceChannels = "north", operatorToken, []string{"/rooms/*"}
		c.Access.SecretFile, c.Access.Leeway = secret, 0
		c.Server = new(comet.DefaultConfig())
		c.Server.MaxQueue = 20
	})
}

func operatorHeader() http.Header { return http.Header{"Authorization": {"Bearer " + operatorToken}} }

// asOperator posts a message with the API token, and checks that the response contains want.
func (a *application) asOperator(message, want string) string {
	a.t.Helper()
	got := a.send(http.MethodPost, "", "["+message+"]", operatorHeader())
	if !strings.Contains(got, want) {
		a.t.Errorf("%s: got %s, want %s", message, got, want)
	}
	return got
}

func (a *application) watch(channels ...string) visit {
	a.t.Helper()
	replies, _ := bayeux.Parse([]byte(a.asOperator(watchHandshake, `"halley.watch":true`)))
	v := visit(replies[0].ClientID)
	a.asOperator(v.connect(), succeeded)
	for _, channel := range channels {
		a.asOperator(v.subscribe(channel), succeeded)
	}
	return v
}

func TestWatcherGetsOnlyBroadcasts(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithAPI(t)
		ann := a.enter(tokenOf("ann", "", time.Hour), "/rooms/1")
		watcher := a.watch("/**") // which no rule allows
		a.post(ann.publish("/service/open/help"))
		if err := a.node.Seti().Send("/inbox", "private", "ann"); err != nil {
			a.t.Fatal(err)
		}
		a.post(ann.publish("/rooms/1"), succeeded)

		messages, _ := bayeux.Parse([]byte(a.asOperator(watcher.connect(), succeeded)))
		var got []string
		for _, m := range messages {
			got = append(got, m.Channel)
		}
		if want := []string{"/rooms/1", bayeux.MetaConnect}; !slices.Equal(got, want) {
			a.t.Errorf("got messages on %q, want %q", got, want)
		}
		for _, channel := range []string{"/meta/connect", "/meta/**", "/service/open/help", "/service/**", "/oort/**", "/seti/all"} {
			a.asOperator(watcher.subscribe(channel), `"error":"403:`)
		}
	})
}

func TestWatcherIsReadOnly(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithAPI(t)
		watcher := a.watch("/rooms/1")
		for _, channel := range []string{"/rooms/1", "/service/open/help", "/meta/token", bayeux.MetaHistory} {
			a.asOperator(watcher.publish(channel), "403:read_only:")
		}
		a.wasAsked()
	})
}

func TestWatcherIsLoggedButHiddenFromTheApplication(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithAPI(t)
		server := a.node.Server()
		seen := func(what string) { a.t.Errorf("the application was told of the watcher: %s", what) }
		server.AddSessionListener(comet.SessionListener{
			Added:   func(*comet.Session, *comet.Message) { seen("added") },
			Removed: func(*comet.Session, comet.Cause) { seen("removed") },
		})
		server.AddSubscriptionListener(comet.SubscriptionListener{
			Subscribed:   func(*comet.Session, string, *comet.Message) { seen("subscribed") },
			Unsubscribed: func(*comet.Session, string, *comet.Message) { seen("unsubscribed") },
		})
		server.AddExtension(comet.Extension{Incoming: func(m *comet.Message) bool { seen(m.Channel); return true }})

		watcher := a.watch("/rooms/1", "/staff")
		room, _ := server.Channel("/rooms/1")
		if len(server.AllSessions()) > 0 || server.Session(string(watcher)) != nil || len(room.Subscribers()) > 0 {
			seen("listed")
		}
		a.asOperator(fmt.Sprintf(`{"channel":"/meta/unsubscribe","clientId":%q,"subscription":"/staff"}`, watcher), succeeded)
		a.asOperator(fmt.Sprintf(`{"channel":"/meta/disconnect","clientId":%q}`, watcher), succeeded)

		a.wasAsked()
		started := a.logged.FilterMessageSnippet("watch started").FilterField(zap.String("channel", "/rooms/1")).Len()
		if ended := a.logged.FilterMessage("watch ended").Len(); started != 1 || ended != 1 {
			a.t.Errorf("got %d log lines about the start and %d about the end, want one each", started, ended)
		}
		if log := fmt.Sprint(a.logged.All()); strings.Contains(log, operatorToken) {
			a.t.Errorf("the log has the token: %s", log)
		}
	})
}

func TestWatcherNeedsTheTokenInEachRequestAndNoBrowser(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithAPI(t)
		watcher := a.watch()
		bearer := operatorHeader()["Authorization"]
		for name, header := range map[string]http.Header{
			"no token":       {},
			"a wrong token":  {"Authorization": {"Bearer " + strings.ToUpper(operatorToken)}},
			"a user's token": {"Authorization": {"Bearer " + tokenOf("ann", "staff", time.Hour)}},
			"an Origin":      {"Authorization": bearer, "Origin": {"http://" + a.host}},
			"Sec-Fetch-Site": {"Authorization": bearer, "Sec-Fetch-Site": {"same-origin"}},
		} {
			for message, want := range map[string]string{watchHandshake: "403:api_token:", watcher.subscribe("/staff"): "402:"} {
				if got := a.send(http.MethodPost, "", "["+message+"]", header); !strings.Contains(got, want) {
					a.t.Errorf("%s with %s: got %s, want %s", message, name, got, want)
				}
			}
		}
		// Without the request for a watch, the API token opens no session.
		a.asOperator(hello, "403::handshake_denied")
	})
}
