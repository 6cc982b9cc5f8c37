package balancer

import (
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/limit"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// occupy takes more places than the limiter has, until free is called or their deadline has passed.
func occupy(t *testing.T, l *limit.Places) (free func()) {
	var places []*limit.Place
	for address := range uint64(1000) {
		places = append(places, l.Enter(address))
	}
	free = sync.OnceFunc(func() {
		for _, p := range places {
			p.End(limit.Unknown)
		}
	})
	t.Cleanup(free)
	return free
}

func TestRatesForWebSockets(t *testing.T) {
	testenv.LongSimulation(t)
	const clients = 400
	const atDefaultRate = (clients - 1) * time.Second / defaultHandshakeRate
	for name, c := range map[string]struct {
		first            string
		hasCookie        bool
		rate, prefixRate int
		want             time.Duration
	}{
		"handshakes":                       {first: handshakeMessage, hasCookie: true, want: atDefaultRate},
		"live sessions":                    {first: connectBody("1", "s")},
		"unreadable":                       {first: "?", want: atDefaultRate},
		"unreadable, with a cookie":        {first: "?", hasCookie: true},
		"a set rate counts upgrades":       {first: connectBody("1", "s"), rate: defaultHandshakeRate, want: atDefaultRate},
		"and not their handshakes":         {first: handshakeMessage, rate: defaultHandshakeRate, want: atDefaultRate},
		"a network's rate counts upgrades": {first: connectBody("1", "s"), prefixRate: clients / 2, want: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.NeedVirtualTime(t)
			testenv.Run(t, func(t *testing.T) {
				cfg := crowdConfig()
				cfg.HandshakeBurst = 0
				cfg.HandshakeRate = c.rate
				cfg.HandshakeRatePrefix = c.prefixRate
				server := newFakeComet(t, "a", echoSocket)
				b := startWithComets(t, cfg, server)
				var headers []string
				if c.hasCookie {
					headers = append(headers, b.cookieOf(server))
				}
				began := time.Now()
				var all sync.WaitGroup
				for range clients {
					all.Go(func() {
						if err := echoes(b.dial("/cometd", headers...), c.first); err != nil {
							t.Error(err)
						}
					})
				}
				all.Wait()
				if took := time.Since(began); (took - c.want).Abs() > 20*time.Millisecond {
					t.Errorf("all had a reply after %v, want %v", took, c.want)
				}
			})
		})
	}
}

func TestHangingUpgradesAreBoundedAndDelayNobodyWithACookie(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		server := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get(loginHeader) != "" {
				time.Sleep(clientPatience)
			}
			echoSocket(w, r)
		})
		b := startWithComets(t, crowdConfig(), server)
		var all sync.WaitGroup
		defer all.Wait()
		for i := range 300 {
			all.Go(func() { b.dial("/cometd", fromClient(i), loginHeader+": 1").Close() })
		}
		time.Sleep(2500 * time.Millisecond)
		if n := server.requests(); n != 144 {
			t.Errorf("%d upgrades are in progress, want 144", n)
		}
		began := time.Now()
		err := echoes(b.dial("/cometd", b.cookieOf(server)), connectBody("1", "s"))
		if took := time.Since(began); err != nil || took > 0 {
			t.Errorf("a session continued after %v: %v", took, err)
		}
	})
}

// The client's patience does not begin anew at the next comet.
func TestHandshakeTakesItsWaitingTimeToTheNextComet(t *testing.T) {
	t.Parallel()
	arrived := time.Now().Add(-time.Minute)
	wait := &socketWait{waitState: waitState{arrived: arrived}}
	s := &webSocket{owner: &tunnelOwner{wait: wait}, state: socketRelaying, savedHandshake: "frames"}
	s.apply(socketLosesSession)
	if got := s.repeatUpgrade(nil).resumed.arrived; !got.Equal(arrived) {
		t.Errorf("the repeated upgrade waits since %v, want %v", got, arrived)
	}
	now := time.Now()
	if got := s.repeatUpgrade(nil).resumed.arrived; got.Before(now) {
		t.Errorf("a later upgrade waits since %v, want at least %v", got, now)
	}
}

func TestWaitingUpgradesLeaveADrainingComet(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		busy := newFakeComet(t, "busy", echoSocket)
		b := startWithComets(t, crowdConfig(), busy, newFakeComet(t, "other", echoSocket))
		at := resourcesOf(b.comet(busy))
		occupy(t, &at.upgrades)
		occupy(t, &at.cookieUpgrades)
		plain := at.upgrades.Reserve(1)
		withCookie := at.cookieUpgrades.Reserve(1)
		b.drain(busy)
		time.Sleep(2 * time.Second)
		if !plain.HasEnded() || !withCookie.HasEnded() {
			t.Errorf("dismissed without a cookie: %t, with one: %t, want both", plain.HasEnded(), withCookie.HasEnded())
		}
	})
}
