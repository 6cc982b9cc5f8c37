package fleet

import (
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/testenv"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func responds(s healthcheck.Symptom) error {
	return &healthcheck.ResponseError{Symptom: s, Err: errors.New("unexpected response")}
}

// startSettled starts a fleet whose listed servers have been healthy for a while.
func startSettled(t *testing.T, list []string) *testFleet {
	t.Helper()
	b := newBench(t, nil, list...)
	b.run()
	b.after(2 * time.Minute)
	return b
}

// wantNewSessionsAt checks which servers get new sessions.
func (b *testFleet) wantNewSessionsAt(want string) {
	b.t.Helper()
	got := []string{}
	for _, c := range b.fleet.Snapshot().Comets {
		if c.GetsSessions() && !b.fleet.Snapshot().HasBetter(c) {
			got = append(got, c.Addr)
		}
	}
	if fmt.Sprint(got) != "["+want+"]" {
		b.t.Errorf("new sessions go to %v, want [%s]", got, want)
	}
}

func TestSilentServerIsDownInTime(t *testing.T) {
	t.Parallel()
	for range 20 { // the checks have jitter
		testenv.Run(t, func(t *testing.T) {
			b := startSettled(t, hosts(2))
			b.silent("c0:80")
			b.after(3100 * time.Millisecond)
			b.wantNewSessionsAt("c1:80")
			b.after(time.Second)
			b.want("c0:80", lifecycle.Suspect)
			b.after(1300 * time.Millisecond)
			b.want("c0:80", lifecycle.Down)
		})
	}
}

func TestWhoIsNoWitness(t *testing.T) {
	t.Parallel()
	for name, disqualify := range map[string]func(*testFleet){
		"nobody else":     func(b *testFleet) { b.setList("http://c0") },
		"draining server": func(b *testFleet) { b.leaves("c1:80") },
		"failing server":  func(b *testFleet) { b.silent("c1:80") },
		"maintenance page": func(b *testFleet) {
			b.fails("sorry:80", errMaintenancePage)
			b.setList("http://c0", "http://sorry backup")
		},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				b := startSettled(t, hosts(2))
				disqualify(b)
				b.silent("c0:80")
				b.after(time.Minute)
				b.want("c0:80", lifecycle.Suspect)
			})
		})
	}
}

func TestFirstServerBackWaitsBeforeItIsAWitness(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(3))
		for _, c := range b.fleet.Snapshot().Comets {
			b.fails(c.Addr, responds(healthcheck.ServerError))
		}
		b.after(10 * time.Second)
		b.wantNewSessionsAt("c0:80 c1:80 c2:80")
		b.answers("c0:80")
		b.after(4500 * time.Millisecond)
		b.want("c1:80", lifecycle.Suspect)
		b.answers("c1:80")
		b.after(3 * time.Second)
		b.want("c1:80", lifecycle.Healthy)
		b.want("c2:80", lifecycle.Down)
	})
}

func TestBusyServerKeepsItsSessionsWhileItAcceptsHandshakes(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.silent("c0:80")
		for range 15 {
			b.handshakes("c0:80", HandshakeAccepted, 1)
			b.after(time.Second)
		}
		b.want("c0:80", lifecycle.Suspect)
		for range 8 { // Handshakes at a further path do not show that the first endpoint is only busy.
			b.fleet.BeginFurtherHandshake(b.comet("c0:80")).End(HandshakeAccepted)
			b.after(time.Second)
		}
		b.want("c0:80", lifecycle.Down)
	})
}

// The server is down, and then its witness dies.
func TestLastResort(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		check error
		state cluster.State
		want  string
	}{
		"failing health page": {errHealthPage, cluster.Up, "a:80"},
		"shutting down":       {errHealthPage, cluster.Leaving, ""},
		"cut off":             {responds(healthcheck.Unavailable), cluster.Up, ""},
		"untrusted":           {&tls.CertificateVerificationError{Err: errors.New("expired")}, cluster.Up, ""},
		"silent":              {errSilent, cluster.Up, ""},
		"dead":                {errRefused, cluster.Up, ""},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				b, _ := synced(t, at("a", "a", 1, c.state), at("b", "b", 2, cluster.Up))
				b.fails("a:80", c.check)
				b.until("a:80", lifecycle.Down)
				b.refuses("b:80")
				b.after(5 * time.Second)
				b.wantNewSessionsAt(c.want)
				b.answers("b:80")
				b.after(10 * time.Second)
				b.want("a:80", lifecycle.Down)
			})
		})
	}
}

func TestUnfitServerKeepsItsSessionsButGetsNoNewOnes(t *testing.T) {
	t.Parallel()
	for _, failure := range []error{responds(healthcheck.Unavailable), &tls.CertificateVerificationError{Err: errors.New("expired")}} {
		testenv.Run(t, func(t *testing.T) {
			b, _ := synced(t, at("a", "a", 1, cluster.Up))
			b.fails("a:80", failure)
			b.after(time.Minute)
			b.want("a:80", lifecycle.Suspect)
			b.wantNewSessionsAt("")
		})
	}
}

func TestServersThatRedirectTheirChecksFromTheStart(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, append(hosts(3), "http://spare backup")...)
		core, logs := observer.New(zap.ErrorLevel)
		b.fleet.cfg.Log = zap.New(core)
		b.fails("c0:80", responds(healthcheck.Redirect))
		b.fails("c1:80", responds(healthcheck.WrongResponse))
		b.fails("c2:80", responds(healthcheck.ServerError))
		b.refuses("spare:80")
		b.run()
		b.wantNewSessionsAt("c0:80")
		b.want("c1:80", lifecycle.Down)
		b.want("c2:80", lifecycle.Suspect)
		b.after(90 * time.Second)
		if got := logs.FilterMessageSnippet("all servers fail").Len(); got != 2 {
			t.Errorf("%d errors in the log, want one a minute", got)
		}
		b.answers("spare:80")
		b.after(time.Second)
		b.wantNewSessionsAt("spare:80")
	})
}

// Faults that all servers share, and faults of the others, never bring down a server that is healthy itself.
func TestRandomSchedulesKeepAHealthyServerUp(t *testing.T) {
	t.Parallel()
	shared := []error{nil, nil, errSilent, errFrozen, errors.New("no route"), responds(healthcheck.ServerError)}
	own := []error{nil, nil, errSilent, errRefused, responds(healthcheck.ServerError)}
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 0))
		testenv.Run(t, func(t *testing.T) {
			b := startSettled(t, hosts(1+random.IntN(4)))
			servers := b.fleet.Snapshot().Comets
			for step := range 30 {
				ofAll := shared[random.IntN(len(shared))]
				for i, c := range servers {
					b.fails(c.Addr, ofAll)
					if ofAll == nil && i > 0 {
						b.fails(c.Addr, own[random.IntN(len(own))])
					}
				}
				for _, c := range servers {
					if random.IntN(4) == 0 {
						b.fleet.ReportUnreachable(c, errSilent)
					}
					b.handshakes(c.Addr, HandshakeResults[random.IntN(len(HandshakeResults))], random.IntN(7))
				}
				servers[0].NoteServed(KindBayeux) // as the others may have accepted handshakes, users get through
				b.after(time.Duration(random.IntN(8000)) * time.Millisecond)
				if servers[0].DownAt() != 0 {
					t.Fatalf("seed %d, step %d: the healthy server was marked down", seed, step)
				}
			}
			for _, c := range servers {
				b.answers(c.Addr)
			}
			b.after(2 * time.Minute)
			if got := b.inState(lifecycle.Healthy); got != len(servers) {
				t.Errorf("seed %d: %d servers are healthy after the faults, want %d", seed, got, len(servers))
			}
		})
	}
}

func TestRollingRestartBehindARedirectingFilter(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		for _, addr := range []string{"c0:80", "c1:80", "c0:80"} {
			b.refuses(addr)
			b.after(3 * time.Second)
			b.fails(addr, responds(healthcheck.Redirect))
			b.after(3 * time.Second)
		}
		b.wantNewSessionsAt("c0:80 c1:80")
	})
}

func TestLoginFilterMakesAWitnessExceptOnABackup(t *testing.T) {
	t.Parallel()
	for entry, want := range map[string]lifecycle.State{"http://other": lifecycle.Down, "http://other backup": lifecycle.Suspect} {
		testenv.Run(t, func(t *testing.T) {
			b := startSettled(t, hosts(1))
			b.fails("other:80", errMaintenancePage)
			b.setList("http://c0", entry)
			b.comet("other:80").NoteLoginFilter()
			b.silent("c0:80")
			b.after(10 * time.Second)
			b.want("c0:80", want)
		})
	}
}
