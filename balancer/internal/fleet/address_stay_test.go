package fleet

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// startByAddress starts two servers with keys: ip, and returns a client whose usual server is c0.
func startByAddress(t *testing.T) (b *testFleet, client int) {
	t.Helper()
	b = startSettled(t, hosts(2))
	b.reload(func(s *Settings) { s.Keys = Keys{IP: true} })
	for b.fleet.Route(&RoutingKeys{IP: testIP(client)}).Comet != b.comet("c0:80") {
		client++
	}
	return b, client
}

func TestWhichWebSocketsLeaveForAHandshakeIfTheAddressIsTheOnlyKey(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		avoided, at string
		leaves      bool
	}{
		"at its usual server, which is avoided": {"c0:80", "c0:80", false},
		"at a stand-in that is avoided":         {"c1:80", "c1:80", true},
		"at a stand-in that works":              {"c0:80", "c1:80", false},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				b, client := startByAddress(t)
				b.handshakes(c.avoided, HandshakeError, 5)
				b.handshakes(map[string]string{"c0:80": "c1:80", "c1:80": "c0:80"}[c.avoided], HandshakeAccepted, 1)
				b.want(c.avoided, lifecycle.Suspect)
				if leaves := b.fleet.Shuns(b.comet(c.at), testKey(client), 0); leaves != c.leaves {
					t.Errorf("the WebSocket leaves: %v, want %v", leaves, c.leaves)
				}
			})
		})
	}
}

func TestHandshakeIsRepeatedAtTheStandInOfAServerThatHasDied(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, client := startByAddress(t)
		handshake := RoutingKeys{Handshake: true, IP: testIP(client)}
		first := b.fleet.Route(&handshake)
		b.refuses("c0:80")
		b.until("c0:80", lifecycle.Down)
		if again, ok := b.fleet.PickOther(&handshake, first); !ok || again.Comet != b.comet("c1:80") {
			t.Errorf("got %s and %v, want c1:80 and true", again.Comet.Addr, ok)
		}
	})
}

// The drain of another server must not claim the addresses that a suspect server keeps.
func TestAddressOfASuspectServerDoesNotBelongToOneThatDrains(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, client := startByAddress(t)
		b.avoidFirst()
		if got := b.fleet.CometBeforeDrain(testIP(client), func(c *Comet) bool { return c.Addr == "c1:80" }); got.Addr != "c0:80" {
			t.Errorf("got %s, want c0:80", got.Addr)
		}
	})
}

func TestAddressOutlastsFailedChecksForAsLongAsAPause(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		for since, want := range map[time.Duration]bool{MaxPause - time.Second: true, MaxPause: false} {
			c := testComet("c0", "", lifecycle.Suspect)
			failsChecksWith(healthcheck.ServerError, since)(c, 0, nil)
			if got := c.assess(streakVerdict{}).holdsAddresses; got != want {
				t.Errorf("after %v, the server holds its addresses: %v, want %v", since, got, want)
			}
		}
	})
}

func TestMaintenancePageHoldsNoAddresses(t *testing.T) {
	t.Parallel()
	c := testComet("sorry", "", lifecycle.Healthy)
	c.speaksBayeux.Store(false)
	c.setTier(1)
	if c.assessment().holdsAddresses {
		t.Error("the page holds its addresses, want them at a server that speaks Bayeux")
	}
}

// Without the key cookie, the polls of this browser go by its address.
func TestCookieThatIsNoKeyGivesNoPreferenceForAnotherServer(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, client := startByAddress(t)
		b.reload(func(s *Settings) { s.Keys.ClientID = true })
		usual := b.comet("c0:80")
		browser := RoutingKeys{Handshake: true, IP: testIP(client), Cookie: sticky.NewCookie(usual.NameTag)}
		b.endHandshakeOf(browser, usual, HandshakeError)
		if got := b.fleet.Route(&browser).Comet; got != usual {
			t.Errorf("got %s, want %s", got.Addr, usual.Addr)
		}
	})
}

func TestFayesHandshakeLeavesAFullServerAndASuspectBackup(t *testing.T) {
	t.Parallel()
	for name, happens := range map[string]func(*testFleet){
		"full": func(b *testFleet) { b.fleet.ReportDenied(b.comet("c0:80"), false) },
		"a suspect backup": func(b *testFleet) {
			b.setList("http://c0 backup", "http://c1")
			b.fails("c0:80", errHealthPage)
			b.until("c0:80", lifecycle.Suspect)
		},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				b := startSettled(t, hosts(2))
				happens(b)
				handshake := RoutingKeys{Handshake: true, Faye: true, IP: testIP(1), Cookie: sticky.NewCookie(b.comet("c0:80").NameTag)}
				if got := b.fleet.Route(&handshake).Comet; got.Addr != "c1:80" {
					t.Errorf("got %s, want c1:80", got.Addr)
				}
			})
		})
	}
}
