package simcloud_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// These tests disturb one session's move after each number of network hops since its release, and so at each of its steps.

const (
	hop = 5 * time.Millisecond
	// hopsOfAMove covers a whole move; TestUndisturbedMove checks that.
	hopsOfAMove = 32
)

// disturbedMove is a scene whose one client is about to move from old to one of the two other comets.
type disturbedMove struct {
	*moveScene
	client    *simcloud.Client
	old       *simcloud.Comet
	others    []*simcloud.Comet
	isStopped bool          // otherwise old is drained
	delay     time.Duration // from the release to the disturbance
	leaving   sync.WaitGroup
}

// forEachMoment runs a scenario for each kind of client, way of leaving and moment of the move, or for a sample of them.
func forEachMoment(t *testing.T, scenario func(*disturbedMove)) {
	stride := testenv.Rounds(61, 7) // a prime, so that the sample varies in all three
	n := 0
	switch seed := os.Getenv("HALLEY_SEED"); {
	case seed == "random": // Each repetition takes another sample.
		n = rand.IntN(stride)
	case seed != "": // Any moment can be asked for by its name.
		stride = 1
	case testenv.Race: // the larger sample would take minutes
		stride = 61
	}
	for _, kind := range clientKinds {
		for _, isStopped := range []bool{true, false} {
			for hops := range hopsOfAMove {
				if n++; n%stride == 0 {
					runMove(t, kind, isStopped, hops, scenario)
				}
			}
		}
	}
}

func runMove(t *testing.T, kind clientKind, isStopped bool, hops int, scenario func(*disturbedMove)) {
	t.Run(fmt.Sprintf("%s,stopped=%t,hops=%d", kind.name, isStopped, hops), func(t *testing.T) {
		t.Parallel()
		simcloud.Test(t, func(c *simcloud.Cloud) {
			for range hops { // so that the moments do not all make the same choices
				c.Rand.Uint64()
			}
			m := &disturbedMove{moveScene: newMoveScene(c, 3), isStopped: isStopped, delay: time.Duration(hops)*hop + c.Between(0, hop)}
			m.client = m.addClient(kind)
			m.settleUsers()
			m.old = m.client.Comet()
			m.others = slices.DeleteFunc(slices.Clone(c.Comets), func(k *simcloud.Comet) bool { return k == m.old })
			scenario(m)
		})
	})
}

// awaitMoment begins the move, and returns when it is to be disturbed.
func (m *disturbedMove) awaitMoment() {
	m.Network.SetLatency(hop)
	released := make(chan struct{})
	once := sync.OnceFunc(func() {
		m.pause.Store(int64(hop))
		close(released)
	})
	m.policy.change(func() { m.policy.onSave = func(*comet.Session) { once() } })
	m.feedFrom(4*hop, m.others...)
	if m.isStopped {
		m.leaving.Go(m.old.Stop)
	} else {
		m.feedFrom(4*hop, m.old)
		if err := m.Balancers[0].Drain(m.old.Name(), false); err != nil {
			m.Fatal(err)
		}
	}
	<-released
	time.Sleep(m.delay)
	m.Note("the disturbance begins")
}

// awaitEnd lets the move end, and the old comet if it is stopped.
func (m *disturbedMove) awaitEnd() {
	time.Sleep(hopsOfAMove * hop)
	m.pause.Store(int64(time.Second / 4))
	m.leaving.Wait()
}

// The sweep is only worth its name if the move is over at its end.
func TestUndisturbedMove(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	for _, kind := range clientKinds {
		for _, isStopped := range []bool{true, false} {
			runMove(t, kind, isStopped, hopsOfAMove, func(m *disturbedMove) {
				m.awaitMoment()
				if m.old.Server.Session(m.client.ClientID()) != nil {
					m.Error("the session has not left yet")
				}
				m.awaitEnd()
				m.finish(m.client)
				m.expectContinued(m.client)
			})
		}
	}
}

// Here the hops count from the command, so that some pauses begin before the order to release has arrived.
func TestPauseBeforeTheRelease(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	webSocket := clientKinds[1]
	for hops := range 12 {
		runMove(t, webSocket, false, hops, func(m *disturbedMove) {
			m.feedFrom(time.Second/4, m.Comets...)
			m.Network.SetLatency(hop)
			if err := m.Balancers[0].Drain(m.old.Name(), false); err != nil {
				m.Fatal(err)
			}
			time.Sleep(m.delay)
			m.old.Freeze()
			time.Sleep(2 * time.Second)
			m.old.Heal()
			m.drain(m.old)
			m.finish(m.client)
			m.expectContinued(m.client)
		})
	}
}

func TestKillDuringAMove(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	forEachMoment(t, func(m *disturbedMove) {
		m.awaitMoment()
		victim := m.Comets[m.Rand.IntN(len(m.Comets))]
		m.breakFeeds(victim)
		victim.Kill()
		m.awaitEnd()
		m.finish(m.client)
	})
}

func TestBrokenLinkDuringAMove(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	forEachMoment(t, func(m *disturbedMove) {
		m.awaitMoment()
		i := m.Rand.IntN(len(m.Comets))
		a, b := m.Comets[i], m.Comets[(i+1)%len(m.Comets)]
		m.Note("the links between %s and %s are cut", a.Name(), b.Name())
		a.Port(simcloud.BayeuxPort).With(b.Host).Cut()
		m.awaitEnd()
		m.finish(m.client)
	})
}

func TestLogoutDuringAMove(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	forEachMoment(t, func(m *disturbedMove) {
		id := m.client.ClientID()
		m.awaitMoment()
		if _, err := m.others[m.Rand.IntN(len(m.others))].Seti().Disconnect(m.Context(), sceneUser, true); err != nil {
			m.Error(err)
		}
		m.awaitEnd()
		time.Sleep(10 * time.Second)
		for _, k := range m.Comets {
			if k.Running() && k.Server.Session(id) != nil {
				m.Errorf("the session has survived its logout at %s", k.Name())
			}
		}
		if m.client.ClientID() == id {
			m.Error("the client has not heard of its logout")
		}
		m.stopFeeds(m.Comets...)
	})
}

// A change of the subscriptions takes effect, or the client is told that it has not.
func TestChangeOfSubscriptionsDuringAMove(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	const quiet = "/quiet"
	for name, change := range map[string]struct {
		do                   func(*disturbedMove) error
		endsWithSubscription bool
	}{
		"subscribe":   {func(m *disturbedMove) error { return m.client.Subscribe(m.Context(), quiet) }, true},
		"unsubscribe": {func(m *disturbedMove) error { return m.client.Unsubscribe(m.Context(), quiet) }, false},
		"revocation": {func(m *disturbedMove) error {
			_, err := m.others[0].Seti().RemoveFrom(m.Context(), sceneUser, quiet)
			return err
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			forEachMoment(t, func(m *disturbedMove) {
				if !change.endsWithSubscription {
					if err := m.client.Subscribe(m.Context(), quiet); err != nil {
						m.Fatal(err)
					}
				}
				m.hasRacingResponses = true
				m.awaitMoment()
				err := change.do(m)
				m.awaitEnd()
				m.finish(m.client)
				has := slices.Contains(m.client.Comet().Server.Session(m.client.ClientID()).Subscriptions(), quiet)
				hasTakenEffect := has == change.endsWithSubscription
				if m.client.Handshakes() == 1 && hasTakenEffect != (err == nil) {
					m.Errorf("the session has the subscription: %t; the change returned %v", has, err)
				}
			})
		})
	}
}

// A publish may fail visibly. Those that succeed arrive once and in order, and the session continues.
func TestPublishDuringAMove(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	const said = "/said"
	forEachMoment(t, func(m *disturbedMove) {
		witness := m.others[0].AddClient(client.WebSocket, []string{said})
		m.Settle()
		m.hasRacingResponses = true
		m.awaitMoment()
		stream := m.client.Stream(said, time.Millisecond)
		time.Sleep(2 * hopsOfAMove * hop)
		stream.Stop()
		m.awaitEnd()
		m.finish(m.client)
		m.expectContinued(m.client)
		heard := stream.Received(witness)[witness.ClientID()]
		isStrictlyRising := slices.IsSorted(heard) && len(slices.Compact(slices.Clone(heard))) == len(heard)
		if !isStrictlyRising || len(stream.Missed(witness)) > 0 {
			m.Errorf("published %v, heard %v", stream.Accepted, heard)
		}
	})
}
