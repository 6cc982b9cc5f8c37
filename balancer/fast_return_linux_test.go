package balancer

import (
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/limit"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// returningClients are more than the 144 that a silent server gets.
const returningClients = 160

// gatedFleet has a victim, and a survivor that serves nothing until open is called.
func gatedFleet(t *testing.T, serve http.HandlerFunc) (b *testBalancer, victim, survivor *fakeComet, open func()) {
	needsFastPath(t)
	gate := make(chan struct{})
	open = sync.OnceFunc(func() { close(gate) })
	victim = newBayeuxComet(t, "victim")
	survivor = newFakeComet(t, "survivor", func(w http.ResponseWriter, r *http.Request) {
		<-gate
		serve(w, r)
	})
	b = runBalancer(t, crowdConfig(), gossipOf(victim, survivor))
	t.Cleanup(open)
	return b, victim, survivor, open
}

// awaitQueue waits until each client has a place at the survivor, or waits for one in its event loop.
func (r *testBalancer) awaitQueue(survivor *fakeComet, exit string) {
	r.t.Helper()
	var s limit.PlacesStatus
	r.until("all have reserved a place", func() bool {
		s = resourcesOf(r.comet(survivor)).handshakes.Status()
		return s.Waiting > 0 && s.Waiting+survivor.requests() == returningClients && int(r.fast.parked.Load()) == s.Waiting
	})
	if got := int(r.scrape("lane_exits_total", "reason="+exit)); got > returningClients-s.Waiting {
		r.t.Errorf("%d have visited the handler, although %d of %d wait", got, s.Waiting, returningClients)
	}
}

func TestReturningWebSocketsWaitInTheirLoop(t *testing.T) {
	testenv.NeedFiles(t)
	t.Parallel()
	b, victim, survivor, open := gatedFleet(t, bayeuxSocket(sticky.NewTag))
	// The last client shares the first one's address. That keeps it at the end of the queue, also when the server gets more places.
	const last = returningClients - 1
	var conns []*websocket.Conn
	for i := range returningClients {
		conn := b.dial("/cometd", b.cookieOf(victim), fromClient(i%last))
		writeSocket(t, conn, "2", "/meta/connect", askSocket(t, conn, "1", "/meta/handshake", "").ClientID)
		conns = append(conns, conn)
	}
	b.admission.expectReturns(returningClients)
	victim.kill()
	b.untilState(victim, lifecycle.Down) // until then, a handshake may be routed to it
	arrived := func() int { return resourcesOf(b.comet(survivor)).handshakes.Status().Waiting + survivor.requests() }
	for i, conn := range conns {
		readReply(t, conn)
		if i == 1 || i == last { // The first client must get a place, and the last one must find all others there.
			b.until("the earlier clients have arrived", func() bool { return arrived() == i })
		}
		writeSocket(t, conn, "3", "/meta/handshake", "")
	}
	b.awaitQueue(survivor, "moved")
	conns[last].Close()
	b.until("the one that has left is forgotten", func() bool { return arrived() == last })
	open()
	for _, conn := range conns[:last] {
		if r := readReply(t, conn); !r.Successful {
			t.Errorf("the handshake was answered with %+v", r)
		}
	}
}

func TestReturningPollersWaitInTheirLoop(t *testing.T) {
	testenv.NeedFiles(t)
	t.Parallel()
	b, _, survivor, open := gatedFleet(t, answerOK)
	b.admission.expectReturns(returningClients)
	var all sync.WaitGroup
	var admitted atomic.Int64
	for i := range returningClients {
		all.Go(func() {
			if got, err := b.do(http.MethodPost, "/cometd", handshakeMessage, b.cookieOf(survivor), fromClient(i)); err == nil && wasAdmitted(t, got.body) {
				admitted.Add(1)
			}
		})
	}
	b.awaitQueue(survivor, "handshake")
	open()
	all.Wait()
	if admitted.Load() != returningClients || survivor.requests() != returningClients {
		t.Errorf("%d were admitted, with %d requests to the server", admitted.Load(), survivor.requests())
	}
}
