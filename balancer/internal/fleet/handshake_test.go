package fleet

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// handshakes has n different clients get this result at a server.
func (b *testFleet) handshakes(addr string, result HandshakeResult, n int) {
	for range n {
		time.Sleep(time.Millisecond)
		b.fleet.BeginHandshake(b.comet(addr), testClient(rand.Uint64()), 0).End(result)
	}
}

// avoidFirst makes c0 fail handshakes while c1 accepts them.
func (b *testFleet) avoidFirst() *Comet {
	b.t.Helper()
	b.handshakes("c0:80", HandshakeError, 5)
	b.handshakes("c1:80", HandshakeAccepted, 1)
	b.want("c0:80", lifecycle.Suspect)
	return b.comet("c0:80")
}

func TestWhichHandshakesTakeAServerOut(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		happens func(*testFleet)
		avoided bool
	}{
		"errors":     {func(b *testFleet) { b.handshakes("c0:80", HandshakeError, 5) }, true},
		"few errors": {func(b *testFleet) { b.handshakes("c0:80", HandshakeError, 4) }, false},
		"denials":    {func(b *testFleet) { b.handshakes("c0:80", HandshakeDenied, 100) }, false},
		"no reply": {func(b *testFleet) {
			for client := range uint64(5) {
				b.fleet.BeginHandshake(b.comet("c0:80"), testClient(client), 0)
			}
			b.after(handshakeTimeout)
		}, true},
		"errors of one client": {func(b *testFleet) {
			for range 100 {
				b.fleet.BeginHandshake(b.comet("c0:80"), testClient(1), 0).End(HandshakeError)
			}
		}, false},
		"errors between successes": {func(b *testFleet) {
			b.handshakes("c0:80", HandshakeError, 4)
			b.handshakes("c0:80", HandshakeAccepted, 1)
			b.handshakes("c0:80", HandshakeError, 4)
		}, false},
		"a common outage that has ended": {func(b *testFleet) {
			b.handshakes("c1:80", HandshakeAccepted, 40)
			for range 10 {
				b.handshakes("c0:80", HandshakeError, 1)
				b.handshakes("c1:80", HandshakeError, 1)
			}
		}, false},
		"passive-failures: 0": {func(b *testFleet) {
			b.reload(func(s *Settings) { s.PassiveFailures = 0 })
			b.handshakes("c0:80", HandshakeError, 100)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				b := startSettled(t, hosts(2))
				c.happens(b)
				b.want("c0:80", lifecycle.Healthy) // no peer has shown that it does better
				b.handshakes("c1:80", HandshakeAccepted, 1)
				b.after(30 * time.Second) // its checks pass meanwhile
				if got := b.fleet.Status()[0]; (got.Reason == lifecycle.CauseHandshakesFailing) != c.avoided || got.Is(lifecycle.Suspect) != c.avoided {
					t.Errorf("the server is %v (%s), want avoided: %v", got.State(), got.Reason, c.avoided)
				}
			})
		})
	}
}

func TestAvoidedServersAreLimited(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(4))
		for i := range 3 {
			b.handshakes(fmt.Sprintf("c%d:80", i), HandshakeError, 5)
			b.handshakes("c3:80", HandshakeAccepted, 1)
		}
		b.wantNewSessionsAt("c2:80 c3:80")
		b.handshakes("c3:80", HandshakeError, 5)
		b.wantNewSessionsAt("c0:80 c1:80 c2:80 c3:80")
	})
}

func TestAvoidedServerKeepsSessionsAndBoundLogins(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		sick := b.avoidFirst()
		cookie := sticky.NewCookie(sick.NameTag)
		for keys, stays := range map[RoutingKeys]bool{
			{Cookie: cookie}: true,
			{Handshake: true, Login: Login{Affinity: cookie, HasCookies: true}}:      true,
			{Kind: KindAppRequest, Login: Login{Affinity: cookie, HasCookies: true}}: true,
			{Handshake: true, Cookie: cookie}:                                        false,
			{Handshake: true, Cookie: cookie, Login: Login{HasCookies: true}}:        false,
			{Handshake: true, Login: Login{HasCookies: true}}:                        false,
			{Kind: KindAppRequest, Browser: true, Navigates: true}:                   false,
		} {
			for i := range 10 {
				keys.IP = testIP(i)
				if got := b.fleet.Route(&keys).Comet == sick; got != stays {
					t.Fatalf("%+v goes to the avoided server: %v, want %v", keys, got, stays)
				}
			}
		}
	})
}

func TestTrialsBackOffUntilOneSucceeds(t *testing.T) {
	t.Parallel()
	for _, byAddress := range []bool{false, true} {
		testenv.Run(t, func(t *testing.T) {
			b := startSettled(t, hosts(2))
			usual := map[int]*Comet{}
			for i := range 10 {
				usual[i] = chooseByHash(b.fleet.Snapshot().Comets, testKey(i))
			}
			sick := b.avoidFirst()
			var trials []int
			for second := range 200 {
				for i := range 10 {
					if b.fleet.Route(&RoutingKeys{Handshake: true, Faye: byAddress, IP: testIP(i)}).Comet != sick {
						continue
					}
					trials = append(trials, second)
					b.handshakes("c0:80", HandshakeError, 1)
					if byAddress && usual[i] != sick {
						t.Errorf("client %d got a trial, but its address leads to another server", i)
					}
				}
				time.Sleep(time.Second)
			}
			if got, want := fmt.Sprint(trials), "[5 15 35 75 135 195]"; got != want {
				t.Errorf("trials after %s seconds, want %s", got, want)
			}
			b.handshakes("c0:80", HandshakeAccepted, 1)
			b.want("c0:80", lifecycle.Healthy)
		})
	}
}

func TestAvoidedServerReturnsIfNobodyComesForATrial(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.avoidFirst()
		b.after(70 * time.Second)
		b.handshakes("c1:80", HandshakeAccepted, 1)
		b.want("c0:80", lifecycle.Healthy)
		b.handshakes("c0:80", HandshakeError, 1)
		b.handshakes("c1:80", HandshakeAccepted, 1)
		b.want("c0:80", lifecycle.Suspect)
	})
}

func TestDenyingServerGetsItsShareAndAWarning(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.comet("c1:80").Load.Busy.Store(10_000)
		b.handshakes("c0:80", HandshakeDenied, 10)
		b.handshakes("c1:80", HandshakeAccepted, 10)
		got := 0
		for range 2000 {
			if b.fleet.Route(&RoutingKeys{Handshake: true}).Comet.Addr == "c0:80" {
				got++
			}
		}
		b.after(2 * time.Second)
		if s := b.fleet.Status(); got < 850 || got > 1150 || !s[0].DeniesTooMany || s[1].DeniesTooMany {
			t.Errorf("it got %d of 2000 handshakes and a warning: %v; want about half, and a warning", got, s[0].DeniesTooMany)
		}
		b.handshakes("c1:80", HandshakeDenied, 40)
		b.after(2 * time.Second)
		if b.fleet.Status()[0].DeniesTooMany {
			t.Error("the warning stays although both servers deny most clients")
		}
		b.after(recentTime)
		if got := b.fleet.Status()[0].Handshakes; got.Total() != 0 {
			t.Errorf("old handshakes still count: %+v", got)
		}
	})
}

// Users behind one address all go to one server, so its peers cannot show that they do better.
func TestServerThatGetsAllHandshakesIsAvoidedUntilItsPeerFailsToo(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.handshakes("c0:80", HandshakeError, 5)
		b.after(4 * time.Second)
		b.wantNewSessionsAt("c1:80")
		for _, addr := range []string{"c1:80", "c0:80"} {
			b.handshakes(addr, HandshakeError, 5)
			b.after(4 * time.Second)
			b.wantNewSessionsAt("c0:80 c1:80")
		}
	})
}
