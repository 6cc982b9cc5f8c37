//go:build e2e

package resume

import (
	"flag"
	"math/rand/v2"
	"net/http"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

var seed = flag.Uint64("seed", 1, "of the points at which connections are cut; 0 takes a random one")

// Connections break after a random number of bytes, also while they resume. Plain messages still arrive once and in order.
func TestCutAtRandomPoints(t *testing.T) {
	t.Parallel()
	if *seed == 0 {
		*seed = rand.Uint64()
	}
	t.Logf("go test -tags e2e ./e2e/resume -run %s -seed %d", t.Name(), *seed)
	c := cloud.New(t)
	comet := c.Comet("comet", uncompressed...)
	balancer := c.Balancer("balancer")
	balancer.Covers(comet)
	all := append(startListeners(t, comet.Listen, 2), startListeners(t, balancer.Listen, 2)...)
	s := newStream(t, comet.URL())
	stop := s.flow()

	var cutting sync.WaitGroup
	for i, l := range all {
		random := rand.New(rand.NewPCG(*seed, uint64(i)))
		cutting.Go(func() {
			for range 4 { // the client pauses twice as long after each
				cutOnce(t, l, random)
			}
		})
	}
	cutting.Wait()
	stop()
	for _, l := range all {
		l.awaitNumbers(t, s.last)
	}
}

// cutOnce loses some of what the comet sends, and perhaps the client's acknowledgements. Then it breaks the connection,
// with or without telling the comet.
func cutOnce(t *testing.T, l *listener, random *rand.Rand) {
	l.network.FromComet(cut.Bytes(random.IntN(3000)))
	for deadline := time.Now().Add(proc.Patience); ; time.Sleep(5 * time.Millisecond) {
		if _, dropped := l.network.Dropped(); dropped > 0 {
			break
		}
		if time.Now().After(deadline) {
			t.Errorf("the comet sends nothing to %s", l.name)
			return
		}
	}
	if random.IntN(2) == 0 {
		l.network.FromClient(cut.Nothing())
	}
	time.Sleep(time.Duration(random.IntN(100)) * time.Millisecond)
	if random.IntN(2) == 0 {
		l.network.Cut()
	} else {
		l.network.Abandon()
	}
}

// Sessions last while their balancer restarts, so they miss nothing.
func TestStreamOutlivesTheBalancer(t *testing.T) {
	t.Parallel()
	c := cloud.New(t)
	comet := c.Comet("comet", uncompressed...)
	balancer := c.Balancer("balancer")
	balancer.Covers(comet)
	all, s := startListeners(t, balancer.Listen, 1), newStream(t, comet.URL())
	for _, end := range []func(){func() { balancer.Stop(proc.Patience) }, func() { balancer.Kill() }} {
		stop := s.flow()
		end()
		balancer = c.Balancer("next-balancer", "--listen", balancer.Listen)
		balancer.Covers(comet)
		stop()
		for _, l := range all {
			l.awaitNumbers(t, s.last)
		}
	}
}

// Sessions move while a slow network still holds back their messages, to a comet that would compress their WebSockets.
func TestMovesLoseNoQueuedMessage(t *testing.T) {
	proc.NeedMachine(t)
	for name, move := range map[string]func(*testing.T, *cloud.Balancer, *cloud.Comet){
		"drain":     drain,
		"shutdown":  func(_ *testing.T, _ *cloud.Balancer, m *cloud.Comet) { m.Signal(syscall.SIGTERM) },
		"rebalance": rebalance,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cloud.New(t)
			first := c.Comet("first", uncompressed...)
			balancer := c.Balancer("balancer")
			balancer.Covers(first)
			all, s := startListeners(t, balancer.Listen, 1), newStream(t, first.URL())
			second := c.Comet("second")
			balancer.Covers(first, second)

			for _, l := range all {
				l.network.Interrupt(cut.Silent)
			}
			for range 8 { // more than the comet sends before it asks for an acknowledgement
				s.publish(150)
			}
			s.client.Disconnect()
			move(t, balancer, first)
			time.Sleep(time.Second) // the fault itself
			for _, l := range all {
				l.network.Restore()
			}

			wantMoved := len(all)
			if name == "rebalance" {
				wantMoved = 1
			}
			testenv.Until(t, proc.Patience, "the clients have moved", func() bool { return int(second.Sessions()) >= wantMoved })
			for _, l := range all {
				l.awaitNumbers(t, s.last)
			}
			later := newStream(t, second.URL())
			later.last = s.last
			later.publish(1)
			for _, l := range all {
				l.awaitNumbers(t, later.last)
			}
		})
	}
}

func rebalance(t *testing.T, b *cloud.Balancer, _ *cloud.Comet) {
	res, err := http.Post("http://"+b.Admin+"/rebalance", "", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if res.StatusCode >= http.StatusMultipleChoices {
		t.Fatalf("rebalance: %s", res.Status)
	}
}
