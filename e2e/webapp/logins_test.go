//go:build e2e

package webapp

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// site is two servers of one generation, and a browser. Each of its tests has its own balancers and users.
type site struct {
	servers   []*peer.Webapp
	browser   *peer.WebappBrowser
	cert, key string
}

// anyDisturbance is all that a user could notice.
var anyDisturbance = []string{"handshake", "broken", "http-error"}

func TestLogins(t *testing.T) { runGenerations(t, generations, testLogins) }

func testLogins(t *testing.T, generation string) {
	s := &site{}
	s.cert, s.key = tlstest.New(t).Pair(t, t.TempDir(), time.Now().Add(time.Hour))
	s.browser = peer.StartWebappBrowser(t, s.cert)
	s.servers = peer.StartWebappPair(t, peer.WebappOptions{
		Generation: generation, Guard: peer.GuardFilter, Secret: "secret", Timeout: 2 * time.Second,
	})
	t.Run("static file", s.testStaticFile)
	t.Run("two balancers", s.testTwoBalancers)
	t.Run("drain with a policy", func(t *testing.T) {
		proc.Repeats(t, "the drain with a filter")
		s.testDrain(t, peer.GuardPolicy)
	})
	t.Run("drain with a filter", func(t *testing.T) { s.testDrain(t, peer.GuardFilter) })
	t.Run("kill", s.testKill) // last, since java-1 ends with it
}

// A shared cache may keep these, so they must not carry one browser's cookie.
func (s *site) testStaticFile(t *testing.T) {
	b := s.startBalancer(t, peer.GuardFilter)
	for path, accept := range map[string]string{"/app/client.js": "*/*", "/app/index.html": "text/html"} {
		req, _ := http.NewRequest(http.MethodGet, "http://"+b.Listen+path, nil)
		req.Header.Set("Accept", accept)
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if res.StatusCode != http.StatusOK || len(res.Cookies()) > 0 || res.Header.Get("Cache-Control") != "" {
			t.Errorf("%s: %s, %v", path, res.Status, res.Header)
		}
	}
}

// Users log in at one balancer, and go on at another, over TLS. Both learn sessions.
func (s *site) testTwoBalancers(t *testing.T) {
	secure := testenv.Addr(t)
	first := s.startBalancer(t, peer.GuardFilter, "--learn-sessions=1000")
	s.startBalancer(t, peer.GuardFilter, "--learn-sessions=1000", "--tls-listen", secure, "--tls-cert", s.cert, "--tls-key", s.key)
	users := s.browser.LogInAtBoth(t, "http://"+first.Listen)
	users.RepeatUntilHeard("hello")

	check := users.Watch("http-error")
	// In another order than they came, so that going by load would not bring them to their servers again.
	for _, u := range slices.Concat(users.At("java-1"), users.At("java-2")) {
		u.LoadChat("https://" + secure)
	}
	users.Say("at the second")
	users.Hear("at the second")
	check()
}

func (s *site) testDrain(t *testing.T, guard peer.Guard) {
	b := s.startBalancer(t, guard)
	users := s.browser.LogInAtBoth(t, "http://"+b.Listen)
	users.RepeatUntilHeard("hello")
	kept := users.At("java-1")

	check := users.Watch(anyDisturbance...)
	if report, status := runDrain(t, b, "--keep", s.servers[0].Options.Listen); status != 0 {
		t.Fatalf("status %d: %s", status, report)
	}
	for range 2 {
		if u := s.browser.LogIn(t, "http://"+b.Listen, peer.LongPolling); u.Server != "java-2" {
			t.Fatalf("a new user has come to %s", u.Server)
		}
	}
	users.Say("kept")
	users.Hear("kept")
	check()
	for _, u := range kept.Over(peer.WebSocket) { // a poller's former session would be counted below
		u.LoadChat("http://" + b.Listen)
	}

	check = users.At("java-2").Watch(anyDisturbance...)
	proc.Until(t, proc.Patience, "the drain reports all denials", func() error { // a slow browser may come after its end
		report, _ := runDrain(t, b, "--wait", s.servers[0].Options.Listen)
		if !strings.Contains(report, fmt.Sprint(", denied: ", len(kept))) {
			return fmt.Errorf("it says %s", report)
		}
		return nil
	})
	check()
}

func (s *site) testKill(t *testing.T) {
	b := s.startBalancer(t, peer.GuardFilter)
	users := s.browser.LogInAtBoth(t, "http://"+b.Listen)
	users.RepeatUntilHeard("hello")
	victims, others := users.At("java-1"), users.At("java-2")
	victims[0].Upload(8 << 20)
	others[0].Upload(8 << 20)

	check := others.Watch(anyDisturbance...)
	others.Say("before the kill")
	s.servers[0].Kill()
	others.Say("after the kill")
	others.Hear("before the kill")
	others.Hear("after the kill")
	for _, u := range victims {
		u.LogIn("http://" + b.Listen)
	}
	check()

	// Those who have logged in again must not be sent back either.
	check = users.Watch(anyDisturbance...)
	peer.StartWebapp(t, s.servers[0].Options)
	awaitTwoHealthy(t, b)
	users.Say("after the return")
	users.Hear("after the return")
	check()
	for _, u := range users {
		u.LoadChat("http://" + b.Listen)
	}
}

// startBalancer sets the servers' guard, and starts a balancer that is told only their addresses, the path and the flags.
// Unless those say otherwise, it places by load, so that a few users from one address reach both servers.
func (s *site) startBalancer(t *testing.T, guard peer.Guard, flags ...string) *cloud.Balancer {
	t.Helper()
	var origins []string
	for _, server := range s.servers {
		server.Control("set-guard", string(guard))
		origins = append(origins, server.Origin())
	}
	b := cloud.New(t).StaticBalancer("balancer", origins, append([]string{"--path", peer.WebappPath, "--place", "load"}, flags...)...)
	awaitTwoHealthy(t, b)
	return b
}

func awaitTwoHealthy(t *testing.T, b *cloud.Balancer) {
	t.Helper()
	proc.Until(t, proc.Patience, "both servers are healthy", func() error {
		res, err := http.Get("http://" + b.Admin + "/comets")
		if err != nil {
			return err
		}
		defer res.Body.Close()
		var servers []struct{ State string }
		if err := json.NewDecoder(res.Body).Decode(&servers); err != nil {
			return err
		}
		if len(servers) != 2 || servers[0].State != "healthy" || servers[1].State != "healthy" {
			return fmt.Errorf("%v", servers)
		}
		return nil
	})
}

func runDrain(t *testing.T, b *cloud.Balancer, args ...string) (report string, status int) {
	t.Helper()
	p := startDrain(t, b, args...)
	status = p.Wait(2 * proc.Patience)
	return p.Log(), status
}

func startDrain(t *testing.T, b *cloud.Balancer, args ...string) *proc.Process {
	t.Helper()
	return proc.Start(t, proc.Spec{Name: "drain", Path: proc.Program(t, "balancer"), Args: append([]string{"drain", "--admin", b.Admin}, args...)})
}
