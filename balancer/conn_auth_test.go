package balancer

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// connLogins is a server that authenticates connections, as NTLM does. "SCHEME hello" begins a login, and "SCHEME NAME"
// completes it on the same connection. Each response names the connection's user in X-User.
func connLogins(next http.HandlerFunc) http.HandlerFunc {
	var users sync.Map // by remote address; "" during a login
	return func(w http.ResponseWriter, r *http.Request) {
		_, word, _ := strings.Cut(r.Header.Get("Authorization"), " ")
		if word == "hello" {
			users.Store(r.RemoteAddr, "")
		} else if word != "" {
			users.CompareAndSwap(r.RemoteAddr, "", word)
		}
		if user, _ := users.Load(r.RemoteAddr); user != nil && user != "" {
			w.Header().Set("X-User", user.(string))
			next(w, r)
			return
		}
		control := http.NewResponseController(w) // the challenge does not wait for the body
		control.EnableFullDuplex()
		w.Header().Set("Content-Length", "0")
		w.WriteHeader(http.StatusUnauthorized)
		control.Flush()
		io.Copy(io.Discard, r.Body)
	}
}

func discardBody(_ http.ResponseWriter, r *http.Request) { io.Copy(io.Discard, r.Body) }

const browserRequest = "GET /me HTTP/1.1\r\nHost: h\r\nAccept: text/html\r\n\r\n"

func withHeaderLine(request, line string) string {
	return strings.Replace(request, "\r\n", "\r\n"+line+"\r\n", 1)
}

// wantUser sends a request with these credentials, if any, and checks which user the server sees.
func wantUser(t *testing.T, conn net.Conn, request, credentials, want string) {
	t.Helper()
	if credentials != "" {
		request = withHeaderLine(request, "authorization: "+credentials)
	}
	io.WriteString(conn, request)
	if response, _ := httpAnswer(t, bufio.NewReader(conn)); response.Header.Get("X-User") != want {
		t.Fatalf("with credentials %q: status %d for user %q, want user %q", credentials, response.StatusCode, response.Header.Get("X-User"), want)
	}
}

func logInOn(t *testing.T, conn net.Conn, user string) {
	t.Helper()
	wantUser(t, conn, browserRequest, "NTLM hello", "")
	wantUser(t, conn, browserRequest, "NTLM "+user, user)
}

func TestAuthenticatedConnectionsAreNotShared(t *testing.T) {
	t.Parallel()
	for name, request := range map[string]string{
		"application": browserRequest,
		"handshake":   rawRequest(handshakeBody),
		"poll":        rawRequest(connectBody("1", "session")),
		"form":        "POST /me HTTP/1.1\r\nHost: h\r\nContent-Type: multipart/form-data; boundary=b\r\nContent-Length: 5\r\n\r\n--b--",
		"upload":      "POST /me HTTP/1.1\r\nHost: h\r\nContent-Length: 20000\r\n\r\n" + strings.Repeat("x", 20000),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				cfg := quickConfig()
				cfg.Limits.MaxIdle, cfg.Limits.MaxIdleTime = 2, time.Hour
				a, b := newFakeComet(t, "a", connLogins(discardBody)), newFakeComet(t, "b", connLogins(discardBody))
				r := startWithFastPathIf(t, true, cfg, a, b)
				schemes := []string{"NTLM", "Negotiate", "ntlm", "Kerberos"}
				conns := make([]net.Conn, 12)
				for i := range conns { // all logins are in progress at the same time
					conns[i] = r.connection()
					wantUser(t, conns[i], request, schemes[i%4]+" hello", "")
				}
				for i, conn := range conns {
					wantUser(t, conn, request, fmt.Sprint(schemes[i%4], " user", i), fmt.Sprint("user", i))
					wantUser(t, r.connection(), request, "", "")
				}
				for i, conn := range conns {
					wantUser(t, conn, request, "", fmt.Sprint("user", i))
					conn.Close()
				}
				r.until("only shared connections are left", func() bool {
					return resourcesOf(r.comet(a)).pool.NumConns()+resourcesOf(r.comet(b)).pool.NumConns() <= 2*cfg.Limits.MaxIdle
				})
			})
		})
	}
}

func TestUpgradeUsesTheAuthenticatedConnection(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		r := startWithComets(t, quickConfig(), newFakeComet(t, "a", connLogins(echoSocket)))
		conn := r.connection()
		wantUser(t, conn, browserRequest, "NTLM hello", "")
		if _, head := r.upgradeOver(conn, "/cometd", "Authorization: NTLM ann\r\n", ""); !strings.HasPrefix(head, "HTTP/1.1 101") {
			t.Errorf("got %q, want status 101", head)
		}
		conn.Close()
	})
}

func TestAuthenticatedConnectionsCountTowardsTheLimit(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		cfg := quickConfig()
		cfg.Limits.Comet.MaxConns = 2
		a := newFakeComet(t, "a", connLogins(discardBody))
		r := startWithComets(t, cfg, a)
		ann, bob := r.connection(), r.connection()
		logInOn(t, ann, "ann")
		logInOn(t, bob, "bob")
		wantUser(t, r.connection(), rawRequest(connectBody("1", "session")), "", "")
		if got := resourcesOf(r.comet(a)).pool.NumConns(); got > 2 {
			t.Errorf("%d connections to the server, want at most 2", got)
		}
		wantUser(t, bob, browserRequest, "", "bob")
		wantUser(t, ann, browserRequest, "", "")
	})
}

func TestConnectionLoginSurvivesPausesAndSlowUploads(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		v := newVirtualNet(t)
		a, cfg := v.comet("a", connLogins(discardBody)), DefaultConfig()
		cfg.Comets = []string{a.url()}
		r, conn := v.run(cfg, nil)
		half := strings.Repeat("x", 10000)
		io.WriteString(conn, "POST /me HTTP/1.1\r\nHost: h\r\nAuthorization: NTLM hello\r\nContent-Length: 20000\r\n\r\n"+half)
		time.Sleep(3 * time.Second)
		wantUser(t, conn, half, "", "")
		time.Sleep(3 * cfg.Limits.MaxIdleTime)
		wantUser(t, conn, browserRequest, "NTLM ann", "ann")
		conn.Close()
		r.until("the server connection is closed", func() bool { return resourcesOf(r.comet(a)).pool.NumConns() == 0 })
	})
}

// The balancer ends a moved client's old session with that client's headers, and Negotiate logs in with one request.
func TestDrainDoesNotAuthenticateASharedConnection(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		v := newVirtualNet(t)
		a := v.comet("a", func(w http.ResponseWriter, r *http.Request) {
			discardBody(w, r)
			io.WriteString(w, `[{"id":"1","channel":"/meta/connect","successful":true}]`)
		})
		cfg := DefaultConfig()
		cfg.Comets, cfg.Limits.MaxIdleTime = []string{a.url(), v.comet("b", answerOK).url()}, time.Hour
		r, conn := v.run(cfg, nil)
		r.until("both servers take clients", func() bool { return r.fleet.Snapshot().NumAccepting() == 2 })
		r.drain(a)
		wantUser(t, conn, withHeaderLine(rawRequest(connectBody("1", "session")), r.cookieOf(a)), "Negotiate ann", "")
		conn.Close()
		r.until("the disconnect has followed the poll", func() bool { return a.requests() == 2 })
		time.Sleep(100 * time.Millisecond)
		if got := resourcesOf(r.comet(a)).pool.NumConns(); got != 0 {
			t.Errorf("%d connections with the user's credentials are still open, want 0", got)
		}
	})
}

func TestReservedConnectionClosesWhenItsClientChangesServer(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a, b := newFakeComet(t, "a", connLogins(discardBody)), newFakeComet(t, "b", connLogins(discardBody))
		r := startWithFastPathIf(t, true, quickConfig(), a, b)
		conn := r.connection()
		for _, server := range []*fakeComet{a, b} {
			wantUser(t, conn, withHeaderLine(rawRequest(connectBody("1", server.name)), r.cookieOf(server)), "NTLM hello", "")
		}
		if atA, atB := resourcesOf(r.comet(a)).pool.NumConns(), resourcesOf(r.comet(b)).pool.NumConns(); atA != 0 || atB != 1 {
			t.Errorf("%d connections to the old server and %d to the new one, want 0 and 1", atA, atB)
		}
	})
}

func TestSharedConnectionMakesRoomBeforeAReservedOne(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		cfg := quickConfig()
		cfg.Limits.Comet.MaxConns = 2
		r := startWithComets(t, cfg, newFakeComet(t, "a", connLogins(discardBody)))
		ann := r.connection()
		logInOn(t, ann, "ann")
		wantUser(t, r.connection(), browserRequest, "", "")
		logInOn(t, r.connection(), "bob")
		wantUser(t, ann, browserRequest, "", "ann")
	})
}
