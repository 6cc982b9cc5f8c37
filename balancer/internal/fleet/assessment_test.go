package fleet

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// serveFor has users served by a server, once a second.
func (b *testFleet) serveFor(addr string, k Kind, d time.Duration) {
	for range d / time.Second {
		b.comet(addr).NoteServed(k)
		b.after(time.Second)
	}
}

func (b *testFleet) wantAppRequestsAt(want string) {
	b.t.Helper()
	for i := range 20 {
		if got := b.fleet.Route(&RoutingKeys{Kind: KindAppRequest, Browser: true, Navigates: true, IP: testIP(i)}).Comet; got == nil || got.Addr != want {
			b.t.Fatalf("a new browser goes to %+v, want %s", got, want)
		}
	}
}

// The checks of the Bayeux endpoint itself fail at both servers, so only users can tell them apart.
func TestTrafficOutweighsChecksForEachKindOfWork(t *testing.T) {
	t.Parallel()
	for _, other := range []error{errSilent, responds(healthcheck.ServerError)} {
		testenv.Run(t, func(t *testing.T) {
			b := startSettled(t, hosts(2))
			b.silent("c0:80")
			b.fails("c1:80", other)
			b.after(4 * time.Second)
			b.serveFor("c0:80", KindBayeux, 5*time.Second)
			b.wantNewSessionsAt("c0:80")
			b.serveFor("c1:80", KindAppRequest, 5*time.Second)
			b.wantAppRequestsAt("c1:80")
			b.wantNewSessionsAt("c0:80")
		})
	}
}

func TestOnlyTrafficIsAWitnessOnlyAfterALongSilence(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(3))
		for _, c := range b.fleet.Snapshot().Comets {
			b.silent(c.Addr)
		}
		b.serveFor("c0:80", KindBayeux, 31*time.Second)
		b.serveFor("c1:80", KindBayeux, time.Second) // a poll that was held
		b.want("c2:80", lifecycle.Suspect)
		b.serveFor("c0:80", KindBayeux, 15*time.Second)
		b.want("c1:80", lifecycle.Suspect)
		b.want("c2:80", lifecycle.Down)
	})
}

func TestLastResortLeavesOutAServerThatIsWorse(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.fails("c0:80", responds(healthcheck.ServerError))
		b.until("c0:80", lifecycle.Down)
		b.fails("c1:80", errHealthPage)
		b.after(time.Minute)
		b.want("c0:80", lifecycle.Down)
		b.wantNewSessionsAt("c1:80")
		b.wantAppRequestWithAffinity(b.comet("c0:80"), "c1:80")
	})
}

func TestOneFailedCheckBringsBackNoServer(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.fails("c0:80", errHealthPage)
		b.until("c0:80", lifecycle.Down)
		b.fails("c1:80", errHealthPage)
		b.until("c1:80", lifecycle.Suspect)
		b.answers("c1:80")
		b.after(time.Second)
		if got := b.counted("suspect last_resort"); got != 0 {
			t.Errorf("a server was used as a last resort %d times, want never", got)
		}
	})
}

// putOnProbation has clients report failures for half a minute, while the server passes its checks.
func (b *testFleet) putOnProbation(addr string) {
	b.t.Helper()
	for range 60 {
		for i := range 5 {
			b.fleet.ReportFault(b.comet(addr), FaultStatus, &RoutingKeys{IP: testIP(i)})
		}
		b.after(500 * time.Millisecond)
	}
	b.want(addr, lifecycle.Suspect)
}

func TestServerOnProbationIsAWitness(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.putOnProbation("c1:80")
		b.putOnProbation("c1:80")
		b.putOnProbation("c1:80")
		b.silent("c0:80")
		b.after(5600 * time.Millisecond)
		b.want("c1:80", lifecycle.Suspect)
		b.want("c0:80", lifecycle.Down)
	})
}

func TestServerOnProbationPrecedesAMaintenancePage(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(1))
		b.fails("sorry:80", errMaintenancePage)
		b.setList("http://c0", "http://sorry backup")
		b.putOnProbation("c0:80")
		b.wantAppRequestsAt("c0:80")
		b.wantNewSessionsAt("c0:80")
	})
}

func TestDeadServersAreLeftBeyondMaxEjected(t *testing.T) {
	t.Parallel()
	for _, death := range []error{errSilent, responds(healthcheck.ServerError)} {
		testenv.Run(t, func(t *testing.T) {
			b := startSettled(t, hosts(4))
			for _, addr := range []string{"c0:80", "c1:80", "c2:80"} {
				b.fails(addr, death)
			}
			b.after(15 * time.Second)
			early := b.inState(lifecycle.Down)
			b.after(10 * time.Second)
			if late := b.inState(lifecycle.Down); early != 2 || late != 3 {
				t.Errorf("%v: %d servers are down at first and %d later, want 2 and 3", death, early, late)
			}
		})
	}
}

func TestAvoidanceOutlastsTheOtherServers(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.avoidFirst()
		b.leaves("c1:80")
		b.after(10 * time.Second)
		b.want("c0:80", lifecycle.Suspect)
		b.wantNewSessionsAt("c0:80")
	})
}

func TestDeniedTrialPostponesNothing(t *testing.T) {
	t.Parallel()
	for result, isDue := range map[HandshakeResult]bool{HandshakeDenied: true, HandshakeError: false} {
		testenv.Run(t, func(t *testing.T) {
			b := startSettled(t, hosts(2))
			b.avoidFirst()
			b.after(minTrialPause)
			first := b.getsTrial(RoutingKeys{Handshake: true})
			meanwhile := b.getsTrial(RoutingKeys{Handshake: true})
			b.handshakes("c0:80", result, 1)
			if next := b.getsTrial(RoutingKeys{Handshake: true}); !first || meanwhile || next != isDue {
				t.Errorf("%s: got the trials %v, %v and %v, want true, false and %v", result, first, meanwhile, next, isDue)
			}
		})
	}
}

func TestClientThatFailsEverywhereGetsNoTrial(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.avoidFirst()
		b.after(minTrialPause)
		faulty := RoutingKeys{Handshake: true, IP: testIP(999)}
		b.fleet.BeginHandshake(b.comet("c1:80"), Client{Address: testKey(999)}, 0).End(HandshakeError)
		if b.fleet.Route(&faulty).IsTrial || !b.getsTrial(RoutingKeys{Handshake: true}) {
			t.Error("the trial has not gone to another client")
		}
	})
}

func TestWhichConnectsTakeAServerOut(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		fails   []bool // for each new session
		after   time.Duration
		avoided bool
	}{
		"five in a row":       {[]bool{true, true, true, true, true}, 0, true},
		"one still under way": {[]bool{true, true, true, true, true, false}, 0, true},
		"one in between":      {[]bool{true, true, true, false, true, true}, 0, false},
		"later connects":      {[]bool{true, true, true, true, true}, firstConnectTime, false},
	} {
		testenv.Run(t, func(t *testing.T) {
			b := startSettled(t, hosts(2))
			sick := b.comet("c0:80")
			for i := range c.fails {
				b.fleet.BeginHandshake(sick, testClient(uint64(i)), 0).EndWithSession(HandshakeAccepted, string(testTag(i)))
			}
			b.after(c.after)
			for i, fails := range c.fails {
				if fails {
					b.fleet.ReportFailedConnect(sick, KeyOfSession(string(testTag(i))))
				}
			}
			b.handshakes("c1:80", HandshakeAccepted, 1)
			if got := sick.IsAvoided(); got != c.avoided {
				t.Errorf("%s: the server is avoided: %v, want %v", name, got, c.avoided)
			}
		})
	}
}

func TestLatestUserDecidesOnlyWhereChecksHaveBegunToGetErrors(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		atFirst, later error
		decides        bool
	}{
		"status 404":            {nil, responds(healthcheck.WrongResponse), true},
		"status 503":            {nil, responds(healthcheck.Unavailable), true},
		"a shared fault":        {nil, responds(healthcheck.WrongResponse), false},
		"a timeout":             {nil, errSilent, false},
		"a redirect":            {nil, responds(healthcheck.Redirect), false},
		"a failing health page": {nil, errHealthPage, false},
		"misconfigured checks":  {responds(healthcheck.ServerError), responds(healthcheck.ServerError), false},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				b := newBench(t, nil, "http://c0:80", "http://c1:80 weight=0") // The second is no witness, so the first stays in service.
				b.fails("c0:80", c.atFirst)
				b.run()
				if name == "a shared fault" {
					b.fails("c1:80", c.later)
				}
				b.fails("c0:80", c.later)
				b.after(evidenceTime)
				server := b.comet("c0:80")
				worksAfter := func(note func(Kind)) bool {
					note(KindBayeux)
					b.after(3 * time.Second)
					return server.assessment().grades[workSession].works()
				}
				got := [...]bool{worksAfter(server.NoteServed), worksAfter(server.NoteFailed), worksAfter(server.NoteServed)}
				if want := [...]bool{true, !c.decides, true}; got != want || server.RefusesChecks() != c.decides {
					t.Errorf("after a success, a failure and a success, it works: %v, want %v; a 404 counts: %v", got, want, server.RefusesChecks())
				}
			})
		})
	}
}

func TestServerKeepsItsSessionsThroughBriefServerErrors(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(3))
		b.after(evidenceTime)
		busy := b.comet("c0:80")
		b.fails("c0:80", responds(healthcheck.Unavailable))
		for !busy.FailsChecks() {
			b.after(10 * time.Millisecond)
		}
		busy.NoteServed(KindBayeux)
		b.after(time.Millisecond)
		busy.NoteFailed(KindBayeux)
		b.after(2500 * time.Millisecond)
		b.want("c0:80", lifecycle.Suspect)
		b.after(2 * time.Second)
		b.want("c0:80", lifecycle.Down)
	})
}
