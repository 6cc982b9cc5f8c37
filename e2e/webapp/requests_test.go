//go:build e2e

package webapp

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestApplicationRequests(t *testing.T) {
	proc.Slow(t)
	runGenerations(t, generations, func(t *testing.T, generation string) { keepLogins(t, generation) })
}

// keepLogins has users in Chromium keep their login and their responses through what happens to their server. It returns
// one of the users, that user's server, and the balancer.
func keepLogins(t *testing.T, generation string) (*peer.User, *peer.Webapp, *cloud.Balancer) {
	s := &site{browser: peer.StartWebappBrowser(t)}
	s.servers = peer.StartWebappPair(t, peer.WebappOptions{Generation: generation, Secret: "secret", Timeout: 2 * time.Second})
	b := s.startBalancer(t, peer.GuardSession, "--place", "auto")
	var users peer.Users
	for _, transport := range []string{peer.LongPolling, peer.WebSocket, peer.LongPolling, peer.WebSocket} {
		users = append(users, s.browser.LogIn(t, "http://"+b.Listen, transport))
	}
	home := s.servers[slices.IndexFunc(s.servers, func(w *peer.Webapp) bool { return w.Options.Name == users[0].Server })]
	checkLoggedIn := users.Watch()

	t.Log("requests without the pin")
	for _, u := range users {
		u.WithholdCookies("HALLEY_SERVER", "BAYEUX_BROWSER")
	}
	checkLoggedIn()
	for _, u := range users {
		u.LoadChat("http://" + b.Listen) // which pins the user again
	}

	t.Log("a pause, in which a stand-in gets the handshakes and a user clicks")
	home.Freeze()
	testenv.Until(t, time.Minute, "the stand-in has denied a handshake", func() bool {
		return b.Counter("halley_balancer_comet_handshakes_total", `result="denied"`) > 0
	})
	meanwhile(t, checkLoggedIn, func() {
		defer home.Signal(syscall.SIGCONT)
		testenv.Until(t, proc.Patience, "the click waits", func() bool { return b.Counter("halley_balancer_waiting") > 0 })
	})
	awaitTwoHealthy(t, b)
	checkLoggedIn()
	return users[0], home, b
}

// meanwhile runs fault beside what a user does.
func meanwhile(t *testing.T, user, fault func()) {
	t.Helper()
	done := make(chan struct{})
	go func() {
		defer close(done)
		fault()
	}()
	defer func() { <-done }()
	user()
}
