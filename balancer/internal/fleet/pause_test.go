package fleet

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// pauseFirst keeps c0 silent until it is down.
func (b *testFleet) pauseFirst() *Comet {
	b.t.Helper()
	b.silent("c0:80")
	b.after(6 * time.Second)
	b.want("c0:80", lifecycle.Down)
	return b.comet("c0:80")
}

// wantAppRequestWithAffinity checks where an application request goes if it is bound to loginServer. want is an address, or "waits".
func (b *testFleet) wantAppRequestWithAffinity(loginServer *Comet, want string) {
	b.t.Helper()
	got := "nowhere"
	switch d := b.fleet.Route(&RoutingKeys{Kind: KindAppRequest, Login: boundTo(loginServer)}); {
	case d.Paused == loginServer:
		got = "waits"
	case d.Comet != nil:
		got = d.Comet.Addr
	}
	if got != want {
		b.t.Errorf("a request that is pinned to %s: %s, want %s", loginServer.Addr, got, want)
	}
}

func TestWhichCookiesWaitForAPausedServer(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, []string{"http://c0 name=first", "http://c1"})
		paused := b.pauseFirst()
		cookie := sticky.NewCookie(paused.NameTag)
		for keys, waits := range map[RoutingKeys]bool{
			{Login: boundTo(paused)}:                            true,
			{Login: Login{Route: "id.first", HasCookies: true}}: true,
			{Cookie: cookie, Login: Login{HasCookies: true}}:    true,
			{Cookie: cookie}:                                    false,
			{Cookie: cookie, Login: boundTo(b.comet("c1:80"))}:  false,
		} {
			keys.Kind = KindAppRequest
			if got := b.fleet.Route(&keys).Paused == paused; got != waits {
				t.Errorf("%+v waits: %v, want %v", keys, got, waits)
			}
		}
	})
}

// The handshake replaces the browser cookie, which was the only one that named the server with the login.
func TestFailoverDuringAPauseBindsTheBrowserToItsLoginServer(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		paused := b.pauseFirst()
		d := b.fleet.Route(&RoutingKeys{Handshake: true, Cookie: sticky.NewCookie(paused.NameTag), Login: Login{HasCookies: true}})
		if d.Comet != b.comet("c1:80") || d.AffinityOnLogin || !strings.HasPrefix(d.Affinity, string(paused.NameTag)) {
			t.Errorf("got %+v, want a session at the stand-in and a pin for the paused server", d)
		}
	})
}

func TestPauseLastsUntilEnoughChecksHavePassed(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.reload(func(s *Settings) { s.Rise = 20 })
		paused := b.pauseFirst()
		b.answers("c0:80")
		b.after(3 * time.Second)
		b.wantAppRequestWithAffinity(paused, "waits")
		b.after(6 * time.Second)
		b.wantAppRequestWithAffinity(paused, "c0:80")
	})
}

func TestSecondPauseGetsItsOwnTime(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		for range 2 {
			paused := b.pauseFirst()
			b.after(13 * time.Second)
			b.wantAppRequestWithAffinity(paused, "waits")
			b.after(3 * time.Second)
			b.wantAppRequestWithAffinity(paused, "c1:80")
			b.answers("c0:80")
			b.after(2 * time.Minute)
		}
	})
}

// A machine that is switched off after its process has ended has no logins to come back with.
func TestSilenceAfterACrashIsNoPause(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.refuses("c0:80")
		b.after(2 * time.Second)
		b.wantAppRequestWithAffinity(b.pauseFirst(), "c1:80")
	})
}

func TestErrorResponseEndsAPauseAndWakesItsRequests(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		paused := b.pauseFirst()
		changed := b.fleet.Changed()
		b.fails("c0:80", responds(healthcheck.ServerError))
		b.after(3 * time.Second)
		b.wantAppRequestWithAffinity(paused, "c1:80")
		select {
		case <-changed:
		default:
			t.Error("the waiting requests were not woken")
		}
	})
}

// Kubernetes takes a paused pod off the list when its readiness probe fails.
func TestPausedServerIsAwaitedAfterItLeavesTheList(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		paused := b.pauseFirst()
		b.setList("http://c1")
		b.wantAppRequestWithAffinity(paused, "waits")
		b.after(MaxPause)
		if !paused.Is(lifecycle.Gone) {
			t.Errorf("the server is %v after its pause, want it gone", paused.State())
		}
	})
}

// A maintenance page is no witness, so the silent server is never marked down.
func TestMaintenancePageTakesOverAfterAPause(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(1))
		b.fails("sorry:80", errMaintenancePage)
		b.setList("http://c0", "http://sorry backup")
		b.silent("c0:80")
		b.after(MaxPause - time.Second)
		b.wantAppRequestWithAffinity(b.comet("c0:80"), "c0:80")
		b.after(3 * time.Second)
		b.wantAppRequestWithAffinity(b.comet("c0:80"), "sorry:80")
	})
}

func TestServerThatRespondsToClientsIsNotSilent(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(1))
		b.fails("sorry:80", errMaintenancePage)
		b.setList("http://c0", "http://sorry backup")
		b.silent("c0:80")
		for range 6 {
			b.after(10 * time.Second)
			b.wantAppRequestWithAffinity(b.comet("c0:80"), "c0:80")
			b.fleet.ReportAnswer(b.comet("c0:80"))
		}
	})
}

func TestDownloadFromADownServerKeepsNobodyWaiting(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		paused := b.pauseFirst()
		for range 3 {
			paused.NoteResponse()
			b.after(10 * time.Second)
		}
		if b.wantAppRequestWithAffinity(paused, "c1:80"); paused.IsLost() {
			t.Error("the server is lost while it sends a download")
		}
	})
}

func TestClosedConnectionsAreNoPause(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.fails("c0:80", io.EOF)
		b.until("c0:80", lifecycle.Down)
		b.wantAppRequestWithAffinity(b.comet("c0:80"), "c1:80")
	})
}

func TestRequestWithoutTheAffinityCookieWaitsForTheServerOfItsAddress(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		loginServers := map[RoutingKeys]*Comet{}
		for i := range 20 {
			keys := RoutingKeys{Kind: KindAppRequest, IP: testIP(i), Login: Login{HasCookies: true}}
			loginServers[keys] = b.fleet.Route(&keys).Comet
		}
		paused := b.pauseFirst()
		for keys, loginServer := range loginServers {
			if waits := b.fleet.Route(&keys).Paused != nil; waits != (loginServer == paused) {
				t.Errorf("a user of %s waits: %v", loginServer.Addr, waits)
			}
		}
	})
}

func TestOnlyABackupWithTheApplicationKeepsItsUsers(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(1))
		b.fails("spare:80", errMaintenancePage)
		b.setList("http://c0", "http://spare backup")
		b.after(time.Second)
		spare := b.comet("spare:80")
		b.wantAppRequestWithAffinity(spare, "c0:80")
		spare.NoteLoginFilter()
		b.after(2 * time.Second)
		b.wantAppRequestWithAffinity(spare, "spare:80")
	})
}

func TestRefusedUndrainMovesNobody(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		kept := b.comet("c0:80")
		if err := b.fleet.Drain(kept.Name, KeepClients); err != nil {
			t.Fatal(err)
		}
		b.setList("http://c1")
		if err := b.fleet.Undrain(kept.Name); err == nil || !kept.KeepsClients() {
			t.Errorf("undrain: %v; the server keeps its clients: %v", err, kept.KeepsClients())
		}
	})
}
