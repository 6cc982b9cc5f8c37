//go:build e2e && full

package released

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// A drain moves sessions between comets of two versions, behind a balancer of either. TestRollingUpgradeLosesNothing has the
// sessions that move because their comet stops.
func TestDrainMovesSessionsBetweenVersions(t *testing.T) {
	proc.NeedMachine(t)
	old := lastRelease().programs(t)
	for name, balancer := range map[string]programs{"old balancer": old, "new balancer": current(t)} {
		t.Run("upgrade,"+name, func(t *testing.T) { testMoveBetween(t, old, current(t), balancer) })
		t.Run("rollback,"+name, func(t *testing.T) { testMoveBetween(t, current(t), old, balancer) })
	}
}

// testMoveBetween has a polling client and a WebSocket client leave their comet, while numbers are published at the other.
func testMoveBetween(t *testing.T, from, to, balancer programs) {
	c := cloud.New(t)
	source := launch(t, c, from, "comet", "serve", append(gossip(t, c, "source"), patientSessions...)...)
	front := launch(t, c, balancer, "balancer", "serve", append(gossip(t, c, "front"), patientChecks...)...)
	front.awaitHealthy(t, 1)
	poller := subscribe(t, source, front, chatChannel)
	socket := listenOnWebSocket(t, front)
	target := launch(t, c, to, "comet", "serve", append(gossip(t, c, "target"), patientSessions...)...)
	front.awaitHealthy(t, 2)
	publisher := subscribe(t, target, target, chatChannel)
	awaitLinks(t, map[string]*wire.Client{"poller": poller, "publisher": publisher})

	var want []string
	publish := func() {
		number := strconv.Itoa(len(want))
		publisher.MustPublish(chatChannel, strconv.Quote(numberPrefix+number))
		want = append(want, number)
	}
	publish()
	balancer.run(t, "balancer", "drain", "source", "--admin", front.admin)
	await(t, "both sessions have moved", func() bool {
		publish()
		return strings.Contains(get(t, "http://"+target.admin+"/metrics"), `halley_comet_moves_total{direction="in",result="continued"} 2`)
	})
	publish()
	proc.Until(t, proc.Patience, "both clients have all numbers", func() error {
		if got := receivedWithPrefix(poller, numberPrefix); !slices.Equal(got, want) {
			return fmt.Errorf("the poller got %q, want %q; its errors: %q", got, want, poller.Failures())
		}
		if got := socket.received(); !slices.Equal(got, want) {
			return fmt.Errorf("the WebSocket client got %q, want %q", got, want)
		}
		return nil
	})
}

const numberPrefix = "number "

// socketListener is a WebSocket client that records the numbers on chatChannel. It also records any break, in their midst.
type socketListener struct {
	mu     sync.Mutex
	events []string
}

func (l *socketListener) record(event string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events = append(l.events, event)
}

func (l *socketListener) received() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.events)
}

func listenOnWebSocket(t *testing.T, front *server) *socketListener {
	t.Helper()
	l := new(socketListener)
	cfg := client.DefaultConfig(front.url())
	cfg.Transports = []client.Transport{client.WebSocket}
	cfg.MaxNetworkDelay = proc.Patience
	cfg.OnBreak = func(err error) { l.record(fmt.Sprint("break: ", err)) }
	cfg.OnMessage = func(m *bayeux.Message) {
		if number, ok := strings.CutPrefix(m.Data.Text(), numberPrefix); ok {
			l.record(number)
		}
	}
	k, err := client.New(cfg)
	must(t, err)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { l.record(fmt.Sprint("end: ", k.Run(t.Context()))) })
	await(t, "the WebSocket client has subscribed", func() bool { return k.Subscribe(t.Context(), chatChannel) == nil })
	return l
}
