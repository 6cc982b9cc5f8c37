package balancer

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

var twoApplications = []role{roleApplication, roleApplication}

func (s *siteServer) want(state State, reason string) {
	s.site.t.Helper()
	if got := s.status(); got.State != state.String() || got.Reason != reason {
		s.site.t.Errorf("%s is %s (%s), want %s (%s)", s.name, got.State, got.Reason, state, reason)
	}
}

// wantVisitorsAt checks which servers new browsers at many addresses get their first page from.
func (s *site) wantVisitorsAt(want ...*siteServer) {
	s.t.Helper()
	got, wanted := map[string]bool{}, map[string]bool{}
	for address := range 30 {
		got[s.newUser(address).load("/")] = true
	}
	for _, server := range want {
		wanted[server.name] = true
	}
	if fmt.Sprint(got) != fmt.Sprint(wanted) {
		s.t.Errorf("visitors get the pages of %v, want %v", got, wanted)
	}
}

// usersAt returns users who have a session at a server, each from an address of their own.
func (s *site) usersAt(server *siteServer, n int) (users []*siteUser) {
	for address := 0; len(users) < n; address++ {
		if u := s.newUser(address); u.enter() && u.server() == server {
			users = append(users, u)
		}
	}
	return users
}

func (s *site) timesDown() int { return int(s.scrape("comet_transitions_total", "state=down")) }

func TestHealthPagesThatFailOneAfterAnotherEndNoSession(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newSite(t, []role{roleApplication, roleApplication, roleApplication}, nil)
		for i, server := range s.servers {
			s.users.Go(func() {
				time.Sleep(time.Duration(i) * 1500 * time.Millisecond)
				server.begin(faultHealth)
				time.Sleep(20 * time.Second)
				server.end(faultHealth)
			})
		}
		s.users.Wait()
		if got := s.timesDown(); got != 0 {
			t.Errorf("servers were marked down %d times, want never", got)
		}
		s.servers[0].begin(faultHealth) // this time it is alone
		time.Sleep(8 * time.Second)
		if got := s.timesDown(); got != 1 {
			t.Errorf("servers were marked down %d times, want once", got)
		}
	})
}

func TestCometIsAWitnessOnlyAgainstADeadApplicationServer(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newSite(t, []role{roleApplication, roleComet}, nil)
		app := s.servers[0]
		app.begin(faultHealth)
		time.Sleep(time.Minute)
		app.want(Suspect, "checks_failed")
		s.wantVisitorsAt(app)
		app.begin(faultBadGateway)
		time.Sleep(8 * time.Second)
		app.want(Down, "checks_failed")
		app.end(faultBadGateway) // the comet keeps the sessions, but cannot serve the pages
		time.Sleep(2 * time.Second)
		s.wantVisitorsAt(app)
	})
}

func TestServerThatFailsHandshakesIsNoWitnessAndBringsBackTheLastResort(t *testing.T) {
	for name, isFoundFirst := range map[string]bool{"found first": true, "found later": false} {
		t.Run(name, func(t *testing.T) {
			testenv.NeedVirtualTime(t)
			testenv.Run(t, func(t *testing.T) {
				s := newSite(t, twoApplications, nil)
				working, sick := s.servers[0], s.servers[1]
				enterAll := func() (entered int) {
					for address := range 40 {
						time.Sleep(200 * time.Millisecond)
						if s.newUser(address).enter() {
							entered++
						}
					}
					return entered
				}
				sick.begin(faultHandshakes)
				if isFoundFirst {
					enterAll()
				}
				working.begin(faultHealth)
				time.Sleep(10 * time.Second)
				if got := s.timesDown() == 0; got != isFoundFirst {
					t.Errorf("the working server has kept its sessions: %v, want %v", got, isFoundFirst)
				}
				enterAll()
				if got := enterAll(); got < 38 { // the others are trials
					t.Errorf("%d of 40 users got in, want at least 38", got)
				}
				sick.want(Suspect, "handshakes_failing")
			})
		})
	}
}

func TestDeadServerIsLeftWhileAllHealthPagesFail(t *testing.T) {
	for _, common := range []fault{faultHealth, faultSlowHealth} {
		for _, death := range []fault{faultSilent, faultBadGateway} {
			t.Run(fmt.Sprint(common, ",", death), func(t *testing.T) {
				testenv.NeedVirtualTime(t)
				testenv.Run(t, func(t *testing.T) {
					s := newSite(t, twoApplications, nil)
					s.servers[0].begin(common)
					s.servers[1].begin(common)
					time.Sleep(10 * time.Second)
					s.wantVisitorsAt(s.servers...)
					s.servers[0].begin(death)
					time.Sleep(12 * time.Second)
					s.servers[0].want(Down, "checks_failed")
					s.wantVisitorsAt(s.servers[1])
				})
			})
		}
	}
}

func TestRestartWhileHealthPagesFailKeepsTheSiteOpen(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newSite(t, twoApplications, nil)
		for _, server := range s.servers {
			server.begin(faultHealth)
		}
		for _, server := range s.servers {
			server.begin(faultKilled)
			time.Sleep(2 * time.Second)
			server.end(faultKilled)
			time.Sleep(2 * time.Second)
			server.want(Suspect, "last_resort")
		}
		s.wantVisitorsAt(s.servers...)
		if got := s.servers[0].status(); !s.newUser(0).enter() || !got.LetsUsersIn || !strings.Contains(got.Explanation, "seems to serve users") {
			t.Errorf("got the status %+v, want a server that lets users in and says so", got)
		}
	})
}

func TestMaintenancePageShowsOnlyWhileUsersGetErrors(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newSite(t, []role{roleApplication, roleSorry}, nil)
		app, sorry := s.servers[0], s.servers[1]
		app.begin(faultHealth)
		time.Sleep(5 * time.Second)
		s.wantVisitorsAt(app)
		app.begin(faultAppRequests)
		for address := range 5 {
			s.newUser(address).load("/")
		}
		s.wantVisitorsAt(sorry)
		app.end(faultAppRequests)
		time.Sleep(time.Minute + time.Second) // the errors expire, and the next check notices that
		s.wantVisitorsAt(app)
	})
}

func TestOneClientChangesNoState(t *testing.T) {
	for name, cookie := range map[string]func(int) string{
		"no cookie":          func(int) string { return "X-Cookie: none" },
		"application cookie": func(int) string { return "Cookie: token=1" },
		"invented cookies":   func(n int) string { return fmt.Sprintf("Cookie: BAYEUX_BROWSER=%026d", n) },
	} {
		t.Run(name, func(t *testing.T) {
			testenv.NeedVirtualTime(t)
			testenv.Run(t, func(t *testing.T) {
				s := newSite(t, []role{roleApplication, roleApplication, roleApplication}, nil)
				before := s.scrape("comet_transitions_total")
				for n := range 100 {
					s.newUser(500).sendBayeux(`{"id":"1","channel":"/meta/handshake","ext":"faulty"}`, cookie(n))
					time.Sleep(time.Second)
					if n%25 == 24 && !s.newUser(n).enter() {
						t.Error("another user has not got in")
					}
				}
				if got := s.scrape("comet_transitions_total") - before; got != 0 || s.Drain("app0", false) != nil {
					t.Errorf("%v changes of state, want none, and a drain that is accepted: %+v", got, s.Comets())
				}
			})
		})
	}
}

func TestUsersBehindOneAddressFindASickServer(t *testing.T) {
	for f, reason := range map[fault]string{faultHandshakes: "handshakes_failing", faultConnects: "connects_failing"} {
		for name, cookie := range map[string]string{"new browsers": "X-Cookie: none", "with other cookies": "Cookie: consent=1"} {
			t.Run(fmt.Sprint(f, ",", name), func(t *testing.T) {
				testenv.NeedVirtualTime(t)
				testenv.Run(t, func(t *testing.T) {
					s := newSite(t, twoApplications, nil)
					sick := s.servers[0]
					address := s.addressOf(sick)
					sick.begin(f)
					failed := 0
					for range 40 {
						u := s.newUser(address)
						u.load("/", cookie)
						if !u.enter(cookie) {
							failed++
						}
						time.Sleep(500 * time.Millisecond)
					}
					sick.want(Suspect, reason)
					if failed < 5 || failed > 7 {
						t.Errorf("%d of 40 users have failed, want the 5 that it takes to tell, and at most 2 trials", failed)
					}
				})
			})
		}
	}
}

func TestServerThatFailsConnectsReturnsOnlyAfterOneSucceeds(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newSite(t, twoApplications, nil)
		sick := s.servers[0]
		arriveFor := func(d time.Duration) {
			for address := range int(d / time.Second) {
				s.newUser(address).enter()
				time.Sleep(time.Second)
			}
		}
		sick.begin(faultConnects)
		arriveFor(2 * time.Minute)
		sick.want(Suspect, "connects_failing")
		if got := s.scrape("comet_transitions_total", "reason=handshakes_recovered"); got != 0 {
			t.Errorf("the server has returned %v times, want never", got)
		}
		sick.end(faultConnects)
		arriveFor(70 * time.Second)
		sick.want(Healthy, "handshakes_recovered")
	})
}

// The user has a login without the affinity cookie, as in an iframe or after the browser was closed.
func TestAvoidingAServerMovesNoLogin(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newSite(t, twoApplications, nil)
		sick := s.servers[0]
		u := s.newUser(s.addressOf(sick))
		login := "Cookie: sid=" + sick.name
		sick.begin(faultHandshakes)
		for address := range 60 {
			s.newUser(address).enter()
			time.Sleep(50 * time.Millisecond)
		}
		sick.want(Suspect, "handshakes_failing")
		for step, isTrue := range []func() bool{
			func() bool { return u.load("/", login) == sick.name },
			func() bool { return u.enter(login) && u.server() != sick },
			func() bool { return u.load("/", login) == sick.name },
			func() bool { return u.enter(login) && u.server() != sick },
			func() bool { return !strings.Contains(u.cookies(), "sid=") },
			func() bool { return s.newUser(u.address).load("/login", "Sec-Fetch-Dest: iframe") == sick.name },
		} {
			if !isTrue() {
				t.Fatalf("step %d has failed; the user has the cookies %s", step, u.cookies())
			}
		}
	})
}

func TestDrainNeedsAServerThatLetsUsersIn(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newSite(t, twoApplications, nil)
		drained, sick := s.servers[0], s.servers[1]
		sick.begin(faultHandshakes)
		ended := make(chan time.Time, 5)
		for _, u := range s.usersAt(drained, 30)[:cap(ended)] { // the others only meet the fault, since polls are costly here
			s.users.Go(func() {
				for s.ctx.Err() == nil && !u.poll() {
				}
				ended <- time.Now()
			})
		}
		time.Sleep(3 * time.Second)
		if err := s.Drain(drained.name, false); !errors.Is(err, ErrLastComet) {
			t.Fatalf("got %v, want %v", err, ErrLastComet)
		}
		if err := errors.Join(s.Drain(drained.name, true), s.Drain(drained.name, false)); err != nil {
			t.Fatalf("forcing the drain, and repeating it: %v", err)
		}
		for _, isOverdue := range []bool{false, true} {
			for range 4 {
				s.newUser(0).enter()
				time.Sleep(10 * time.Second)
			}
			if got := drained.status().Drain; got.Paused == "" || got.Overdue != isOverdue || got.Done || len(ended) > 0 {
				t.Fatalf("got %+v and %d ended sessions, want a paused drain that is overdue: %v", got, len(ended), isOverdue)
			}
		}
		sick.end(faultHandshakes)
		s.newUser(0).enter()
		time.Sleep(time.Minute)
		if got := drained.status().Drain; !got.Done || got.Paused != "" || got.Forced > 0 || len(ended) != cap(ended) {
			t.Errorf("got %+v and %d ended sessions, want all %d moved without force", got, len(ended), cap(ended))
		}
	})
}

func TestServerThatLeavesTheListIsNotHeldBack(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newSite(t, twoApplications, nil)
		leaving, sick := s.servers[0], s.servers[1]
		sick.begin(faultHandshakes)
		u := s.usersAt(leaving, 30)[0]
		cfg := *s.conf()
		cfg.Comets = cfg.Comets[1:]
		if _, _, err := s.Reload(cfg); err != nil || sick.status().LetsUsersIn {
			t.Fatalf("reload: %v; the other server lets users in: %v", err, sick.status().LetsUsersIn)
		}
		time.Sleep(time.Second)
		if !u.poll() {
			t.Error("the client was not told to handshake")
		}
	})
}

func TestServerWhosePagesFailGetsNoVisitorsAndIsNoWitness(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newSite(t, twoApplications, nil)
		working, broken := s.servers[0], s.servers[1]
		u := s.newUser(s.addressOf(broken))
		u.load("/login")
		broken.begin(faultAppRequests)
		for range 20 {
			u.load("/")
		}
		if got := broken.status().Warnings; got != nil {
			t.Errorf("got the warnings %q after the failures of one user, want none", got)
		}
		for address := range 30 {
			s.newUser(address).load("/")
		}
		s.wantVisitorsAt(working)
		working.begin(faultHealth)
		time.Sleep(20 * time.Second)
		s.wantVisitorsAt(working)
		working.want(Suspect, "checks_failed")
		broken.end(faultAppRequests)
		if got := u.load("/"); got != broken.name {
			t.Errorf("the user got the page of %q, want that of the server with the login", got)
		}
		s.wantVisitorsAt(broken)
	})
}

func TestOneClientDelaysNoFailover(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newSite(t, twoApplications, nil)
		s.newUser(500).enter()
		s.users.Go(func() {
			for s.ctx.Err() == nil {
				s.newUser(500).sendBayeux(`{"id":"1","channel":"/meta/handshake","ext":"faulty"}`)
				time.Sleep(time.Second)
			}
		})
		time.Sleep(20 * time.Second)
		s.servers[0].begin(faultSilent)
		time.Sleep(6 * time.Second)
		s.servers[0].want(Down, "checks_failed")
	})
}

func TestDeadServerBesideASickOneDoesNotFlap(t *testing.T) {
	testenv.LongSimulation(t)
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newSite(t, twoApplications, nil)
		s.servers[0].begin(faultBadGateway)
		s.servers[1].begin(faultConnects)
		for address := range 120 {
			s.newUser(address).enter()
			time.Sleep(time.Second)
		}
		if got := s.timesDown(); got > 3 { // the sick server is tried again once a minute
			t.Errorf("servers were marked down %d times in two minutes, want at most 3", got)
		}
	})
}

func TestOneFailedPageMovesNoLoginAndEndsNoSession(t *testing.T) {
	for _, other := range []role{roleApplication, roleComet} {
		t.Run(string(other), func(t *testing.T) {
			testenv.NeedVirtualTime(t)
			testenv.Run(t, func(t *testing.T) {
				s := newSite(t, []role{roleApplication, other}, nil)
				app := s.servers[0]
				u := s.newUser(s.addressOf(app))
				if other == roleApplication { // it returns as a last resort
					s.servers[1].begin(faultHealth)
					app.begin(faultKilled)
					time.Sleep(2 * time.Second)
					app.end(faultKilled)
				}
				app.begin(faultHealth)
				time.Sleep(2 * time.Second)
				u.load("/login")
				time.Sleep(20 * time.Second)
				before := s.timesDown()
				app.begin(faultAppRequests)
				u.load("/")
				app.end(faultAppRequests)
				time.Sleep(10 * time.Second)
				if got := u.load("/"); got != app.name || s.timesDown() != before {
					t.Errorf("the user got the page of %q, and the server is %s; want it to keep its users", got, app.status().State)
				}
			})
		})
	}
}

func TestPausedDrainMovesNoSharedSession(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newSite(t, []role{roleApplication, roleSorry}, func(cfg *Config) { cfg.Routing.SharedSessions = true })
		u := s.usersAt(s.servers[0], 1)[0]
		if err := s.Drain("app0", true); err != nil {
			t.Fatal(err)
		}
		withoutCookies := s.newUser(u.address)
		for range 3 {
			for _, user := range []*siteUser{u, withoutCookies} {
				s.users.Go(func() {
					if got := user.sendBayeux(fmt.Sprintf(`{"id":"1","channel":"/meta/connect","clientId":%q}`, u.session)); !got.Successful {
						t.Errorf("got the reply %+v, want success", got)
					}
				})
			}
			s.users.Wait()
		}
	})
}

func TestDrainPausesForUsersWhoShareAnAddress(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newSite(t, twoApplications, nil)
		for range 10 {
			s.newUser(0).enter()
		}
		if err := s.Drain("app0", false); err != nil {
			t.Fatal(err)
		}
		s.servers[1].begin(faultHandshakes)
		for range 5 {
			s.newUser(0).enter()
		}
		if s.fleet.Snapshot().LetsUsersInBeside(s.servers[0].status().Name) {
			t.Error("the drain still has a destination")
		}
	})
}
