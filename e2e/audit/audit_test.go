//go:build e2e

// Package audit holds durable channels to their promise. Real clients use a balancer, three comets, a backend and a store
// of three nodes, while all of these are killed, frozen and cut off, several at a time. Then e2e/internal/judge compares
// what each callback got with the log. The store keeps everything, so only a position from before the log causes a gap,
// or a restore.
//
// A seed fixes the clients and the plan of faults, but not the timing. A slow machine is one more fault.
//
// Another kind of client is a [device], with its line in [newDevices]. A library in JavaScript needs only a driver in
// testdata/clients/audit/page.js. Another kind of publisher is a [publisher], with its line in [audit].
//
// Plain channels have audits of their own, [auditPlainChannels] and [TestPlainChannelsBehindAProxy].
package audit

import (
	"flag"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/judge"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

var (
	firstSeed  = flag.Uint64("seed", 1, "the seed, or the first of several")
	scriptFile = flag.String("script", "", "a halley.js to use instead of the comets' own")
	traceDir   = flag.String("traces", "", "a folder for the faults, and all that the clients send and get")
	patience   = flag.Duration("patience", 2*time.Minute, "how long to wait for a start, or for progress after the faults")
)

func TestMain(m *testing.M) {
	flag.StringVar(&proc.Prebuilt, "programs", "", "a folder with the balancer and comet to audit, such as a release's")
	testenv.SideBySide()
	proc.MainWithSlots(m)
}

func TestShortAudit(t *testing.T) {
	audit(t, *firstSeed, []string{peer.JavaScript()}, faultsFor(18*time.Second))
}

// story is what happens to a site under traffic.
type story struct {
	storeNodes int // at the start
	// restore, unless it is nil, gives the store a log before the comets start.
	restore func(s *site, l *ledger, random *rand.Rand, isUnpacked bool)
	play    func(*site, *ledger, []device, *rand.Rand) (faults int)
}

func faultsFor(length time.Duration) story {
	return story{storeNodes: 3, play: func(s *site, l *ledger, devices []device, random *rand.Rand) int {
		return newPlan(s, l, devices, random, length, true).play()
	}}
}

func audit(t *testing.T, seed uint64, cometds []string, events story) {
	needClients(t)
	java := javaVariantFor(seed, cometds)
	peer.JavaResumeProgram(t, java) // It is built before the servers start.
	withBrowser := seed%4 == 1      // a browser is costly
	if withBrowser {
		proc.KeepsInterfaces(t)
	}
	random := rand.New(rand.NewPCG(seed, 0))
	// An unpacked log gets packs too if it is moved, or if its single node starts again.
	isUnpacked := seed%4 >= 2
	s, l := newSite(t, events.storeNodes), newLedger(t, seed)
	switch {
	case events.restore != nil:
		events.restore(s, l, random, isUnpacked)
		s.startServers()
	case isUnpacked:
		cloud.Unpacked.Create(t, s.nodes[0].addr, s.Secret, s.startServers)
	default:
		s.startServers()
	}
	devices := newDevices(s, l, random, cometds, java, withBrowser)
	publishers := []publisher{newAPIPublisher(s, l, "api1"), newAPIPublisher(s, l, "api2")}
	for _, d := range devices {
		d.start()
		publishers = append(publishers, newClientPublisher(d))
	}
	proc.Until(t, *patience, "all clients have subscribed", l.checkSubscribed) // so they are owed the whole log

	stop := startPublishers(t, l, publishers)
	faults := events.play(s, l, devices, random)
	stop()

	// Clients have to catch up without a new message to prompt them, and then to hear new ones.
	witness := s.startWitness()
	run, findings := awaitVerdict(s, l, witness)
	if len(findings) == 0 {
		for _, channel := range channels {
			proc.Until(t, *patience, "a last message on "+channel, func() error {
				return postMessage(t.Context(), s, l, witness, channel, l.beginPublish("last"))
			})
		}
		run, findings = awaitVerdict(s, l, witness)
	}
	for _, f := range findings {
		t.Error(f)
	}
	calls := 0
	for _, c := range run.Callbacks {
		calls += len(c.Events)
	}
	t.Logf("seed %d: %d faults, %d sessions, %d messages in the log, %d calls of %d callbacks",
		seed, faults, l.sessions.Load(), len(run.Log), calls, len(run.Callbacks))
}

// javaVariantFor lets the seeds take turns with the versions of CometD's Java client, in the audits that have several of its
// JavaScript client too.
func javaVariantFor(seed uint64, cometds []string) string {
	if len(cometds) == 1 {
		return peer.JavaResume
	}
	all := append([]string{peer.JavaResume}, peer.OtherJavaResume...)
	return all[seed%uint64(len(all))]
}

// awaitVerdict returns when there are no findings, or they have stopped getting fewer. Until then, what is missing may be
// on its way.
func awaitVerdict(s *site, l *ledger, witness string) (judge.Run, []judge.Finding) {
	pace, fewest := time.Tick(time.Second), math.MaxInt
	for end := time.Now().Add(*patience); ; <-pace {
		run := l.snapshot()
		proc.Until(s.t, *patience, "the log is read", func() (err error) {
			run.Log, err = s.readLog(witness)
			return err
		})
		findings, cases := judge.Check(run), 0
		for _, f := range findings {
			cases += len(f.Cases)
		}
		if cases < fewest {
			fewest, end = cases, time.Now().Add(*patience)
		}
		if cases == 0 || time.Now().After(end) {
			return run, findings
		}
	}
}
