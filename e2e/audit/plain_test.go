//go:build e2e

package audit

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// The files that begin with "plain" audit the guarantee of plain channels: a session gets every confirmed message on its
// channels, or it ends, and a session that has missed nothing goes on. Unmodified clients of CometD and Faye keep arriving
// at three comets, and a backend publishes at all of them. In each round, the comets are parted, paused and reset, and
// then one is killed.

const (
	// fewestEnded is how many sessions the rule must have ended, so that a tenth of them is more than chance.
	fewestEnded = 30
	// spareRounds are played only while too few sessions have ended, because a slow machine has less traffic.
	spareRounds = 4
)

func TestPlainChannels(t *testing.T) {
	proc.NeedMachine(t) // A comet blames more sessions if the replies on its links are delayed.
	auditPlainChannels(t, *firstSeed, 4)
}

func auditPlainChannels(t *testing.T, seed uint64, rounds int) {
	peer.Need(t, peer.JavaScript())
	peer.Need(t, "faye")
	cluster := newPlainCluster(t)
	traffic := startPlainTraffic(t, cluster, seed)
	defer traffic.stop()

	random := rand.New(rand.NewPCG(seed, 0))
	for round := range rounds + spareRounds {
		if round >= rounds && cluster.countEnded() >= fewestEnded {
			break
		}
		playTrouble(t, drawTrouble(random, cluster, round))
		killWhenCaughtUp(t, cluster, traffic, pick(random, cluster.comets))
	}
	traffic.stop()
	awaitCaughtUp(t, cluster, traffic)

	tally := tallySessions(cluster.countEnded(), traffic.sessions(), traffic.messages())
	t.Logf("seed %d: %v", seed, tally)
	if tally.ended < fewestEnded {
		t.Errorf("the comets ended %d sessions for missed messages, want at least %d", tally.ended, fewestEnded)
	}
	if tally.needless*10 > tally.ended {
		t.Errorf("%d of the %d ended sessions had missed nothing, want at most a tenth", tally.needless, tally.ended)
	}
}

// awaitCaughtUp returns when all links are whole, and each session has ended or has all messages that were confirmed
// before the call. An untold gap never closes, so it fails the test here.
func awaitCaughtUp(t *testing.T, cluster *plainCluster, traffic *plainTraffic) {
	t.Helper()
	messages := traffic.messages()
	cluster.awaitLinks()
	pace := time.Tick(200 * time.Millisecond) // Each look goes through the events of all clients.
	proc.Until(t, proc.Patience, "no session goes on with an untold gap", func() error {
		<-pace
		return checkNoUntoldGaps(traffic.sessions(), messages)
	})
}

// killWhenCaughtUp kills a comet and starts it again. The guarantee does not cover a comet that dies while its link is
// broken or late, and a busy machine can make a link late at any moment. So the victim gets no further publishes until it
// is dead. Its clients, the arrivals and the publishes at the other comets go on.
func killWhenCaughtUp(t *testing.T, cluster *plainCluster, traffic *plainTraffic, victim *plainComet) {
	t.Helper()
	func() {
		victim.publishing.Lock()
		defer victim.publishing.Unlock()
		awaitCaughtUp(t, cluster, traffic)
		t.Logf("%s is killed", victim.name)
		victim.kill()
	}()
	victim.start()
	cluster.awaitLinks()
}
