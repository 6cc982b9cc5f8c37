package node_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/test/testenv"
)

var tokenSecret = []byte(strings.Repeat("s", 32))

// newApplicationWithTokens is newApplication with tokens, presence, and more rules.
func newApplicationWithTokens(t *testing.T) *application {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, tokenSecret, 0o600); err != nil {
		t.Fatal(err)
	}
	return newApplication(t, func(c *node.Config) {
		c.Access.SecretFile, c.Access.Leeway, c.Access.Anonymous, c.PresenceChannels = secret, 0, true, []string{"/rooms/*", "/staff"}
	})
}

func tokenOf(user, role string, lifetime time.Duration) string {
	token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": user, "role": role, "exp": time.Now().Add(lifetime).Unix()}).SignedString(tokenSecret)
	return token
}

// enter begins a session that asks for halley.session, and subscribes it.
func (a *application) enter(token string, channels ...string) visit {
	a.t.Helper()
	replies, _ := bayeux.Parse([]byte(a.post(`{"channel":"/meta/handshake","ext":{"halley.session":{},"token":"`+token+`"}}`, succeeded)))
	v := visit(replies[0].ClientID)
	a.post(v.connect(), succeeded)
	for _, channel := range channels {
		a.post(v.subscribe(channel), succeeded)
	}
	return v
}

func (v visit) renew(token string) string {
	return fmt.Sprintf(`{"channel":"/meta/token","clientId":%q,"id":"9","ext":{"token":%q}}`, v, token)
}

// retry is a connect as clients send it after a failure.
func (v visit) retry() string {
	return fmt.Sprintf(`{"channel":"/meta/connect","clientId":%q,"advice":{"timeout":0}}`, v)
}

func notice(channel, reason string) string {
	return fmt.Sprintf(`{"channel":"/meta/unsubscribe","subscription":%q,"successful":false,"error":"403:%s:subscribe_denied"}`, channel, reason)
}

func (a *application) isAlive(v visit, want bool) {
	a.t.Helper()
	if got := a.node.Server().Session(string(v)) != nil; got != want {
		a.t.Errorf("the session is alive: %v, want %v", got, want)
	}
}

// meanwhile posts a message, and calls during while the backend thinks for a second about its first answer, a yes.
func (a *application) meanwhile(message, want string, during func()) {
	a.answers(200, isAnn, time.Second)
	var posting sync.WaitGroup
	posting.Go(func() { a.post(message, want) })
	time.Sleep(time.Second / 2)
	during()
	posting.Wait()
}

func TestHandshakeTellsTheUserToWhoAsks(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithTokens(t)
		token := tokenOf(`a"n`, "", time.Minute)
		a.post(`{"channel":"/meta/handshake","ext":{"halley.session":{},"token":"`+token+`"}}`, `"user":"a\"n"`, `"expiresIn":59`)
		a.post(`{"channel":"/meta/handshake","ext":{"halley.session":{}}}`, `"user":"ann"`, `"expiresIn":`) // by cookie
		for _, got := range []string{
			a.post(`{"channel":"/meta/handshake","ext":{"token":"`+token+`"}}`, succeeded),
			a.send(http.MethodPost, "", `{"channel":"/meta/handshake","ext":{"halley.session":{}}}`, http.Header{}),
		} {
			if strings.Contains(got, "user") || strings.Contains(got, "expiresIn") {
				t.Errorf("told without asking, or without a token: %s", got)
			}
		}
	})
}

func TestNewTokenMovesTheEndOfTheSession(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithTokens(t)
		cookie := a.login(hello)
		longer, shorter := a.enter(tokenOf("ann", "", 3*time.Second)), a.enter(tokenOf("ann", "", time.Hour))
		a.post(longer.renew(tokenOf("ann", "", 8*time.Second)), succeeded, `"user":"ann"`, `"expiresIn":7`)
		a.post(shorter.renew(tokenOf("ann", "", 3*time.Second)), succeeded)
		a.post(cookie.renew(tokenOf("ann", "", time.Hour)), succeeded)
		time.Sleep(6 * time.Second)
		a.isAlive(longer, true)
		a.isAlive(shorter, false)
		a.post(longer.retry(), succeeded)
		a.post(cookie.retry(), succeeded)
		time.Sleep(4 * time.Second)
		a.isAlive(longer, false)
		for range 3 { // beyond the login's minute
			a.post(cookie.connect(), succeeded)
		}
	})
}

func TestRefusedTokenLeavesTheOldOneInForce(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithTokens(t)
		v := a.enter(tokenOf("ann", "staff", 5*time.Second), "/staff")
		for token, reason := range map[string]string{
			tokenOf("bob", "", time.Hour): "other_user", tokenOf("ann", "", -time.Hour): "expired", "": "missing", "x": "malformed",
			tokenOf("ann", "", time.Hour) + "AAAA": "signature",
		} {
			a.post(v.renew(token), `"403:`+reason+`:token_denied"`)
		}
		a.post(v.renew(tokenOf("ann", "", time.Hour)), "429::too_many_requests")
		a.post(a.visitFrom(1).renew(tokenOf("ann", "", time.Hour)), "403:other_user:")
		a.hasSubscriptions(v, "/staff")
		time.Sleep(7 * time.Second)
		a.isAlive(v, false)
	})
}

func TestNewTokenHasSubscriptionsJudgedAgain(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithTokens(t)
		v := a.enter(tokenOf("ann", "staff", time.Hour), "/staff", "/presence/staff", "/rooms/1", "/presence/rooms/1", "/rooms/broken", "/user/ann")
		a.asked = nil
		a.breakRoom(http.StatusForbidden)
		const refused = "denied_by_not_granting"
		a.post(v.renew(tokenOf("ann", "", time.Hour)), succeeded)
		a.post(v.connect(), notice("/staff", refused), notice("/presence/staff", refused), notice("/rooms/broken", refused))
		a.hasSubscriptions(v, "/presence/rooms/1 /rooms/1 /user/ann")
		if len(a.asked) != 2 {
			t.Errorf("the backend was asked %q, want once about each room", a.asked)
		}
		a.post(v.subscribe("/staff"), refused)
		for range 2 { // presence lingers
			time.Sleep(8 * time.Second)
			a.post(v.retry(), succeeded)
		}
		if users, err := a.node.Presence().Users(a.t.Context(), "/staff"); len(users) > 0 || err != nil {
			t.Errorf("still present: %q, %v", users, err)
		}
	})
}

func TestNewTokenWaitsForABackendThatIsDown(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithTokens(t)
		v := a.enter(tokenOf("ann", "staff", 5*time.Second), "/staff", "/rooms/1")
		a.answers(http.StatusServiceUnavailable, "", 0)
		a.post(v.renew(tokenOf("ann", "", time.Hour)), "403:backend_unavailable:token_denied")
		a.hasSubscriptions(v, "/rooms/1 /staff")
		time.Sleep(7 * time.Second)
		a.isAlive(v, false)
	})
}

func TestNewTokenDoesNotUndoALogout(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithTokens(t)
		v := a.enter(tokenOf("ann", "", time.Hour), "/rooms/1")
		a.meanwhile(v.renew(tokenOf("ann", "", time.Hour)), "402::session_unknown", func() {
			a.post(v.renew(tokenOf("ann", "", time.Hour)), "429::") // one at a time
			a.node.Seti().Disconnect(a.t.Context(), "ann", true)
		})
		a.isAlive(v, false)
	})
}

func TestSubscribeUnderWayIsJudgedAgain(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithTokens(t)
		v := a.enter(tokenOf("ann", "", time.Hour))
		for _, change := range []func(){
			func() { a.post(v.renew(tokenOf("ann", "", time.Hour)), succeeded) },
			func() { a.node.Seti().RemoveFrom(a.t.Context(), "ann", "/rooms/1") },
		} {
			for _, subscribes := range []string{v.subscribe("/rooms/1"), v.subscribeRooms(3)} {
				a.meanwhile(subscribes, "subscribe_denied", func() {
					a.answers(http.StatusForbidden, "", 0)
					change()
				})
				a.hasSubscriptions(v, "")
			}
		}
	})
}

func TestRemovedClientIsToldUntilItAnswers(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithTokens(t)
		v := a.enter(tokenOf("ann", "", time.Hour), "/rooms/1", "/rooms/*", "/presence/rooms/1", "/rooms/2")
		if report, err := a.node.Seti().RemoveFrom(a.t.Context(), "ann", "/rooms/1/"); report.Count != 1 || err != nil {
			t.Errorf("%+v, %v", report, err)
		}
		a.hasSubscriptions(v, "/rooms/2")
		all := []string{notice("/rooms/1", "removed"), notice("/rooms/*", "removed"), notice("/presence/rooms/1", "removed")}
		a.post(v.connect(), all...)
		a.post(v.retry(), all...) // that answer was lost
		a.post(v.subscribe("/rooms/1")+","+v.unsubscribe("/rooms/*"), succeeded)
		if got := a.post(v.retry(), all[2]); strings.Count(got, "removed") != 1 {
			t.Errorf("repeated after the client's answer: %s", got)
		}
	})
}

func TestRemovalEndsTheSessionOfAClientThatDeclinesNotices(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithTokens(t)
		handshake := `{"channel":"/meta/handshake","ext":{"halley.session":{"notices":false},"token":"` + tokenOf("ann", "", time.Hour) + `"}}`
		replies, _ := bayeux.Parse([]byte(a.post(handshake, `"senders":true`)))
		v := visit(replies[0].ClientID)
		a.post(v.connect(), succeeded)
		a.post(v.subscribe("/rooms/1"), succeeded)
		a.node.Seti().RemoveFrom(a.t.Context(), "ann", "/rooms/1")
		a.isAlive(v, false)
	})
}

func TestNoticeDoesNotFollowANewSubscribe(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithTokens(t)
		v := a.enter(tokenOf("ann", "", time.Hour), "/rooms/1", "/rooms/2")
		a.node.Server().Session(string(v)).SetMetaConnectDeliverOnly(true) // as with a durable subscription
		a.node.Seti().RemoveFrom(a.t.Context(), "ann", "/rooms/*")
		a.post(v.subscribe("/rooms/1"), succeeded)
		if got := a.post(v.retry(), notice("/rooms/2", "removed")); strings.Count(got, "removed") != 1 {
			t.Errorf("want only the other room's notice, once: %s", got)
		}
	})
}
