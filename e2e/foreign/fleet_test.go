//go:build e2e

package foreign

import (
	"fmt"
	"net/http"
	"regexp"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// Tests that kill no server share their servers, since starting these is most of the work. Each has balancers and
// clients of its own. Those that count unknown sessions come before those whose checks would be counted.
func TestFleet(t *testing.T) {
	each(t, func(t *testing.T, kind string) {
		if kind == peer.NodeServer {
			proc.Repeats(t, "the test with CometD in Java")
		}
		servers := servers(t, kind, 3)
		for _, c := range []struct {
			name string
			test func(t *testing.T, kind string, servers []*peer.Server)
		}{
			{"sticky by cookie", stickyByCookie},
			{"the cookie goes before the address", cookieGoesBeforeAddress},
			{"the fleet's own cookie is left alone", fleetsOwnCookieIsLeftAlone},
			{"sticky by address", stickyByAddress},
			{"two balancers agree", twoBalancersAgree},
			{"a balancer is killed", killedBalancer},
			{"checks by session", checksBySession},
			{"the balancer restarts and reloads", restartsAndReloads},
			{"a server is drained", drained},
		} {
			t.Run(c.name, func(t *testing.T) { c.test(t, kind, servers) })
		}
	})
}

// Sticky by cookie: the value that the balancer mints is the one that the fleet
// adopts.
func stickyByCookie(t *testing.T, kind string, servers []*peer.Server) {
	b := another(t, servers)
	before := counters(servers)
	all := clients(t, b.URL(), "30", 6)
	if kind == peer.JavaServer {
		all = append(all, javaClients(t, b.URL(), len(all), 2)...)
	}
	for r := range 5 {
		talk(t, all, fmt.Sprint(r))
	}
	made, used, unknown := tally(servers, before)
	if made != len(all) || used < 2 || unknown != 0 {
		t.Errorf("%d handshakes by %d clients at %d servers, %d answers 402", made, len(all), used, unknown)
	}
}

// The cookie is the key, not the address: a browser that moves keeps its session.
func cookieGoesBeforeAddress(t *testing.T, _ string, servers []*peer.Server) {
	b := another(t, servers)
	before := counters(servers)
	const sessions = 6
	for i := range sessions {
		first := wire.NewFrom(t, b.URL(), fmt.Sprintf("127.0.35.%d", i+1))
		id, cookie := handshake(t, first)
		for j := range 6 {
			w := wire.NewFrom(t, b.URL(), fmt.Sprintf("127.0.36.%d", j+1))
			w.ClientID, w.Cookie = id, cookie
			w.MustConnect()
		}
	}
	made, used, unknown := tally(servers, before)
	if made != sessions || used < 2 || unknown != 0 {
		t.Errorf("%d handshakes by %d clients at %d servers, %d answers 402", made, sessions, used, unknown)
	}
}

// With the cookie key off, the cookie that a client gets is the fleet's own.
func fleetsOwnCookieIsLeftAlone(t *testing.T, _ string, servers []*peer.Server) {
	b := another(t, servers, "--keys", "ip")
	_, own := handshake(t, wire.New(t, b.URL()))
	if !regexp.MustCompile(`^BAYEUX_BROWSER=[0-9a-z]+$`).MatchString(own) { // ours have capitals
		t.Errorf("the cookie is %s", own)
	}
}

// handshake returns the clientId and the cookie, as it is to be sent back.
func handshake(t *testing.T, w *wire.Client) (clientID, cookie string) {
	t.Helper()
	a, err := w.Post(t.Context(), `[{"channel":"/meta/handshake","id":"1","version":"1.0","supportedConnectionTypes":["long-polling"]}]`)
	if err != nil || !a.Messages[0].Successful {
		t.Fatalf("handshake: %v", err)
	}
	cookies := (&http.Response{Header: a.Header}).Cookies()
	if len(cookies) != 1 {
		t.Fatalf("cookies %v, want one", cookies)
	}
	return a.Messages[0].ClientID, cookies[0].Name + "=" + cookies[0].Value
}

// Sticky by address with the cookie key off: the clients keep the fleet's own
// cookie, which the balancer leaves alone.
func stickyByAddress(t *testing.T, _ string, servers []*peer.Server) {
	b := another(t, servers, "--keys", "ip")
	before := counters(servers)
	all := clients(t, b.URL(), "31", 12)
	for r := range 5 {
		talk(t, all, fmt.Sprint(r))
	}
	made, used, unknown := tally(servers, before)
	if made != len(all) || used < 2 || unknown != 0 {
		t.Errorf("%d handshakes by %d clients at %d servers, %d answers 402", made, len(all), used, unknown)
	}
}
