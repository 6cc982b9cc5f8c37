package fleet

import (
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// addUntriedBackup adds a backup that passes its checks, but has never replied in Bayeux.
func (b *testFleet) addUntriedBackup(addr string, hasLoginFilter bool) {
	b.fails(addr, errMaintenancePage)
	var list []string
	for _, c := range b.fleet.Snapshot().Comets {
		list = append(list, "http://"+c.Addr)
	}
	b.setList(append(list, "http://"+addr+" backup")...)
	if hasLoginFilter {
		b.comet(addr).NoteLoginFilter()
	}
	b.after(time.Minute)
}

// startOutdone starts a server whose health page has failed for long, and a backup behind a login filter, which is no witness.
func startOutdone(t *testing.T, keys Keys) (b *testFleet, server, backup *Comet) {
	t.Helper()
	b = startSettled(t, hosts(1))
	b.reload(func(s *Settings) { s.Keys = keys })
	b.addUntriedBackup("backup:80", true)
	b.fails("c0:80", errHealthPage)
	b.after(2 * evidenceTime)
	b.want("c0:80", lifecycle.Suspect)
	return b, b.comet("c0:80"), b.comet("backup:80")
}

func (b *testFleet) wantRoute(what string, r RoutingKeys, want *Comet) {
	b.t.Helper()
	r.IP = testIP(1)
	if got := b.fleet.Route(&r); got.Comet != want {
		b.t.Errorf("%s: got %+v, want %s", what, got, want.Addr)
	}
}

func TestWhenAServerIsOutdone(t *testing.T) {
	t.Parallel()
	failsAt := func(addrs ...string) func(*testFleet) {
		return func(b *testFleet) {
			for _, addr := range addrs {
				b.fails(addr, errHealthPage)
			}
		}
	}
	for name, c := range map[string]struct {
		servers int
		happens func(*testFleet)
		lasts   time.Duration
		outdone int
	}{
		"beyond max-ejected": {4, failsAt("c0:80", "c1:80", "c2:80"), 2 * evidenceTime, 1},
		"brief errors":       {4, failsAt("c0:80", "c1:80", "c2:80"), evidenceTime - time.Millisecond, 0},
		"all servers fail":   {2, failsAt("c0:80", "c1:80"), time.Minute, 0},
		"beside a backup behind a login filter": {1, func(b *testFleet) {
			b.addUntriedBackup("backup:80", true)
			b.fails("c0:80", errHealthPage)
		}, 2 * evidenceTime, 1},
		"beside a maintenance page": {1, func(b *testFleet) {
			b.addUntriedBackup("sorry:80", false)
			b.fails("c0:80", errHealthPage)
		}, time.Minute, 0},
		"beside a server that drains": {2, func(b *testFleet) {
			b.leaves("c1:80")
			b.fails("c0:80", errHealthPage)
		}, time.Minute, 0},
		"before enough checks have failed": {1, func(b *testFleet) {
			b.reload(func(s *Settings) { s.Fall = 100 })
			b.addUntriedBackup("backup:80", true)
			b.fails("c0:80", errHealthPage)
		}, 2 * evidenceTime, 0},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				b := startSettled(t, hosts(c.servers))
				c.happens(b)
				b.after(c.lasts)
				outdone := slices.DeleteFunc(slices.Clone(b.fleet.Snapshot().Comets), func(c *Comet) bool { return !c.assessment().isOutdone })
				if len(outdone) != c.outdone {
					t.Errorf("%d servers are outdone, want %d", len(outdone), c.outdone)
				}
			})
		})
	}
}

func TestServerIsOutdoneForAsLongAsItIsSuspect(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, server, backup := startOutdone(t, Keys{IP: true})
		b.fails("backup:80", responds(healthcheck.ServerError))
		b.until("backup:80", lifecycle.Suspect)
		b.fails("backup:80", errMaintenancePage)
		b.until("backup:80", lifecycle.Healthy)
		b.after(time.Second)
		b.wantRoute("after a failed check of the backup", RoutingKeys{Handshake: true}, backup)

		b.answers("c0:80")
		b.until("c0:80", lifecycle.Healthy)
		b.fails("c0:80", errHealthPage)
		b.after(evidenceTime / 2)
		b.wantRoute("during brief errors after its recovery", RoutingKeys{Handshake: true}, server)
	})
}

func TestAddressesLeaveAServerThatIsOutdone(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, server, backup := startOutdone(t, Keys{IP: true})
		for what, r := range requestsOfAUser {
			b.wantRoute(what, r, backup)
		}
		if !b.fleet.Shuns(server, testKey(1), 0) {
			t.Error("a handshake stays on its WebSocket, want it at the address's new server")
		}
	})
}

func TestWhatTheBrowserCookieStillLeadsToAServerThatIsOutdone(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, server, backup := startOutdone(t, allKeys())
		cookie := sticky.NewCookie(server.NameTag)
		b.wantRoute("an upgrade", RoutingKeys{Upgrade: true, Cookie: cookie}, backup)
		b.wantRoute("Faye's handshake", RoutingKeys{Handshake: true, Faye: true, Cookie: cookie}, backup)
		b.wantRoute("a poll", RoutingKeys{ClientID: "old", Cookie: cookie}, server)
		if b.fleet.Shuns(server, testKey(1), 0) {
			t.Error("a handshake leaves its WebSocket, want no repeated upgrade, whose ticket may be used up")
		}
	})
}

func TestLoginsLeaveAServerThatIsOutdoneOnlyIfItsPagesFail(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, server, backup := startOutdone(t, allKeys())
		wantUsersAt := func(when string, want *Comet) {
			t.Helper()
			for what, r := range requestsOfAUser {
				r.Login = boundTo(server)
				b.wantRoute(what+" "+when, r, want)
			}
		}
		wantUsersAt("while pages work", server)
		server.NoteFailed(KindAppRequest)
		b.after(time.Second)
		wantUsersAt("after a page has failed", backup)
	})
}

func TestLoginsStayAtAServerWhosePagesFailUntilItIsOutdone(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.failEverywhere(errHealthPage)
		b.comet("c0:80").NoteFailed(KindAppRequest)
		b.serveFor("c1:80", KindAppRequest, 2*evidenceTime)
		b.wantAppRequestWithAffinity(b.comet("c0:80"), "c0:80")
	})
}

// A quiet server that holds its connects for longer than MaxPause seems to fail everybody if its check always fails.
func TestUpgradeReturnsToAQuietServerThatIsNotOutdone(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.failEverywhere(responds(healthcheck.ServerError))
		b.serveFor("c1:80", KindBayeux, MaxPause)
		quiet := b.comet("c0:80")
		if quiet.assessment().holdsAddresses {
			t.Error("the server still holds its addresses, want that ended by MaxPause")
		}
		b.wantRoute("an upgrade", RoutingKeys{Upgrade: true, Cookie: sticky.NewCookie(quiet.NameTag)}, quiet)
	})
}

func TestOnlyAddressesLeaveAServerThatHasFailedEverybodyButIsNotOutdone(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.failEverywhere(responds(healthcheck.ServerError))
		b.serveFor("c1:80", KindBayeux, MaxPause)
		quiet := b.comet("c0:80")
		quiet.NoteFailed(KindAppRequest)
		b.after(time.Second)
		b.wantAppRequestWithAffinity(quiet, "c0:80")

		b.reload(func(s *Settings) { s.Keys = Keys{IP: true} })
		b.wantRoute("a handshake", RoutingKeys{Handshake: true}, b.comet("c1:80"))
		if b.fleet.Shuns(quiet, testKey(1), 0) {
			t.Error("a handshake leaves its WebSocket, want it to stay")
		}
	})
}

func TestHandshakeStaysOnItsWebSocketIfTheRivalHasDied(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, server, _ := startOutdone(t, Keys{IP: true})
		b.refuses("backup:80")
		b.until("backup:80", lifecycle.Down)
		if b.fleet.Shuns(server, testKey(1), 0) {
			t.Error("a handshake leaves its WebSocket, although there is no other server")
		}
	})
}

func TestLoginsStayAtASilentServerThatIsOutdoneUntilItsPauseEnds(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(1))
		b.addUntriedBackup("backup:80", true)
		server := b.comet("c0:80")
		b.silent("c0:80")
		b.after(3 * evidenceTime)
		if !server.assessment().isOutdone {
			t.Fatal("the server is not outdone")
		}
		b.wantAppRequestWithAffinity(server, "c0:80")
		b.after(MaxPause)
		b.want("c0:80", lifecycle.Suspect)
		b.wantAppRequestWithAffinity(server, "backup:80")
		b.reload(func(s *Settings) { s.Keys = Keys{IP: true} })
		b.wantRoute("a page by its address", RoutingKeys{Kind: KindAppRequest}, b.comet("backup:80"))
		if server.assessment().holdsLogins {
			t.Error("the server still holds its logins")
		}
	})
}

func TestRoutingKnowsAtOnceThatAServerIsOutdone(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(1))
		b.addUntriedBackup("backup:80", true)
		server := b.comet("c0:80")
		b.fails("c0:80", errHealthPage)
		hasVerdict := func() bool {
			b.fleet.mu.Lock()
			defer b.fleet.mu.Unlock()
			return server.isOutdone
		}
		for began := time.Now(); !hasVerdict() && time.Since(began) < 2*evidenceTime; {
			b.after(10 * time.Millisecond)
		}
		if !server.assessment().isOutdone {
			t.Error("the assessment lacks the verdict")
		}
	})
}
