package node_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fasthttp/websocket"
	"github.com/golang-jwt/jwt/v5"

	"github.com/halleycomet/halley/comet/access"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

const newConnection = "close 1008"

// socket is a WebSocket of the application's own page.
type socket struct {
	*websocket.Conn
	t *testing.T
}

// dial takes pairs of a name and a value, which replace the page's headers.
func (a *application) dial(headers ...string) socket {
	a.t.Helper()
	header := a.header("http://" + a.host)
	for i := 0; i < len(headers); i += 2 {
		header.Set(headers[i], headers[i+1])
	}
	conn, answer, err := (&websocket.Dialer{NetDialContext: a.browser.DialContext}).Dial("ws://"+a.host+"/cometd", header)
	if err != nil {
		a.t.Fatal(err)
	}
	answer.Body.Close()
	a.t.Cleanup(func() { conn.Close() })
	return socket{conn, a.t}
}

// say sends messages, and checks the next frame or error.
func (s socket) say(messages, want string) {
	s.t.Helper()
	_ = s.WriteMessage(websocket.TextMessage, []byte("["+messages+"]")) // the read tells why
	_, got, err := s.ReadMessage()
	if err != nil {
		got = []byte(err.Error())
	}
	if !strings.Contains(string(got), want) {
		s.t.Errorf("%.200s: %s, want %s", messages, got, want)
	}
}

func (a *application) logOut(user string) {
	if _, err := a.node.Seti().Disconnect(a.t.Context(), user, true); err != nil {
		a.t.Error(err)
	}
}

// meanwhile runs second 100 ms after first has begun, and waits for both.
func meanwhile(first, second func()) {
	var both sync.WaitGroup
	both.Go(first)
	time.Sleep(100 * time.Millisecond)
	second()
	both.Wait()
}

func TestCookieOfAnUpgradeCountsOnceAndSoon(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, func(c *node.Config) { c.Access.Anonymous = true })
		for status, want := range map[int]string{200: succeeded, 503: "backend_unavailable"} {
			a.answers(status, isAnn, 0)
			s := a.dial()
			s.say(hello, want)
			s.say(hello, newConnection)
			a.wasAsked(aboutLogin)
		}
		a.answers(200, isAnn, 0)
		idle, resumed := a.dial(), a.dial()
		resumed.say(a.login(hello).subscribe("/staff"), succeeded)
		resumed.say(hello, newConnection)
		time.Sleep(10 * time.Second)
		idle.say(hello, newConnection)
		for age, want := range map[string]string{"50": succeeded, "10000": newConnection, "-1": newConnection, endpoint.UpgradeUsed: newConnection} {
			a.dial(endpoint.RequestAge, age).say(hello, want)
		}
	})
}

func TestRemovedKeyEndsNoLoginByCookie(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		key := filepath.Join(t.TempDir(), "key")
		writeKey := func(letter string) {
			if err := os.WriteFile(key, []byte(strings.Repeat(letter, 32)), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		writeKey("a")
		a := newApplication(t, func(c *node.Config) { c.Access.SecretFile = key })
		ann := a.login(hello)
		writeKey("b")
		a.post(ann.connect(), succeeded) // It is held for longer than two readings take.
		if applied := a.logged.FilterMessageSnippet("removed keys applied").Len(); applied != 1 {
			t.Errorf("the removal was applied %d times, want once", applied)
		}
		a.post(ann.subscribe("/staff"), succeeded)
	})
}

// An anonymous user may have logged in since the upgrade. That changes nothing where the cookie would not be accepted.
func TestAnonymousUserIsAskedForTheCurrentCookie(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, func(c *node.Config) { c.Access.Anonymous = true })
		page := a.dial("Cookie", "other=1")
		page.say(hello, succeeded)
		page.say(hello, newConnection)
		a.dial(endpoint.RequestAge, endpoint.UpgradeUsed, "Cookie", "other=1").say(hello, newConnection)
		a.dial(endpoint.RequestAge, endpoint.UpgradeUsed, "Origin", "").say(hello, succeeded)
	})
}

func TestLogoutCountsWhileTheBackendIsAsked(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, nil)
		ann, early := a.login(hello), a.dial()
		a.answers(200, isAnn, time.Second)
		for _, ask := range []func(){
			func() { a.post(ann.publish("/rooms/1"), "402::") },
			func() { a.post(hello, "handshake_denied", `"reconnect":"handshake"`) },
			func() { a.post(fayeHello, "handshake_denied", `"reconnect":"retry"`) },
			func() { a.dial().say(hello, newConnection) },
		} {
			meanwhile(ask, func() { a.logOut("ann") })
		}
		early.say(hello, newConnection)
		if n := a.node.Server().Sessions(); n != 0 {
			a.t.Errorf("%d sessions are left", n)
		}
		meanwhile(func() { a.post(hello, succeeded) }, func() { a.logOut("bob") })
	})
}

func TestLoginsEndApartAndInTime(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, nil)
		a.answers(200, `{"user":"ann","expires_in":5}`, 0)
		var all sync.WaitGroup
		for range 100 {
			all.Go(func() { a.post(hello, succeeded) })
		}
		all.Wait()
		time.Sleep(4500 * time.Millisecond)
		halfway := a.node.Server().Sessions()
		time.Sleep(500 * time.Millisecond)
		if left := a.node.Server().Sessions(); halfway < 10 || halfway > 90 || left != 0 {
			a.t.Errorf("%d sessions after 4.5 s, %d after 5 s", halfway, left)
		}
		socket := a.dial()
		time.Sleep(3 * time.Second)
		socket.say(hello, succeeded)
		time.Sleep(2100 * time.Millisecond)
		if a.node.Server().Sessions() != 0 {
			a.t.Error("the time does not count from the upgrade")
		}
	})
}

func TestUserClaimOfAccessIsKept(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, func(c *node.Config) { c.Access.UserClaim = "mail" })
		if claims := access.ClaimsOf(a.node.Server().Session(string(a.login(hello)))); claims.Text("mail") != "ann" {
			a.t.Errorf("the claims are %v", claims)
		}
	})
}

func TestLoginAmongSeveralCookieHeaders(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, nil)
		a.send(http.MethodPost, "", hello, http.Header{"Origin": {"http://" + a.host}, "Cookie": {"a=1", "login=hunter2", "b=2"}})
		a.wasAsked(aboutLogin)
	})
}

// helloWith sends a handshake with one header replaced, and checks the answer.
func (a *application) helloWith(name, value, want string) {
	a.t.Helper()
	header := a.header("http://" + a.host)
	header.Set(name, value)
	if got := a.send(http.MethodPost, "", hello, header); !strings.Contains(got, want) {
		a.t.Errorf("with %s: %s, want %s", value, got, want)
	}
}

func TestLogoutCountsForARepeatedHandshake(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, nil)
		a.logOut("ann")
		time.Sleep(9 * time.Second)
		a.helloWith(endpoint.RequestAge, "0", `"reconnect":"handshake"`)
		a.dial(endpoint.RequestAge, "0").say(hello, newConnection)
		a.post(hello, succeeded)
		time.Sleep(9 * time.Second)
		a.helloWith(endpoint.RequestAge, "5000", succeeded)
		a.helloWith(endpoint.RequestAge, "5000, 5000", `"reconnect":"handshake"`)
	})
}

func TestTokenOfAnUpgradeCountsUntilALogout(t *testing.T) {
	secret, file := []byte(strings.Repeat("k", 32)), filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(file, secret, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, func(c *node.Config) { c.Access.SecretFile = file })
		token, _ := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"sub": "ann", "exp": time.Now().Add(time.Hour).Unix()}).SignedString(secret)
		moved := func(age string) socket {
			return a.dial("Authorization", "Bearer "+token, endpoint.RequestAge, age+", used")
		}
		inHeader, inExt := a.dial("Authorization", "Bearer "+token), a.dial()
		helloWithToken := `{"channel":"/meta/handshake","ext":{"token":"` + token + `"}}`
		inHeader.say(hello, succeeded)
		inHeader.say(hello, succeeded)
		inExt.say(helloWithToken, succeeded)
		a.logOut("ann")
		inHeader.say(hello, newConnection)
		inExt.say(helloWithToken, succeeded)
		time.Sleep(time.Minute)
		moved("70000").say(hello, newConnection)
		moved("30000").say(hello, succeeded)
	})
}

func TestRefusedEmptyCookieIsMissing(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, func(c *node.Config) { c.Access.Anonymous = true })
		a.answers(401, "", 0)
		a.helloWith("Cookie", "login_0=x", succeeded)
		a.helloWith("Cookie", "login=; login=x", succeeded)
		a.helloWith("Cookie", "login=x", `"reconnect":"none"`)
	})
}

func TestLoginThatIsOverGivesNoSession(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, nil)
		a.answers(200, `{"user":"ann","expires_in":1}`, time.Second)
		a.post(hello, "backend_unavailable", `"reconnect":"handshake"`)
		if a.logged.FilterMessageSnippet("expires_in").Len() != 1 {
			a.t.Errorf("the log has %v", a.logged.All())
		}
	})
}
