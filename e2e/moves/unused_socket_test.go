//go:build e2e

package moves

import (
	"fmt"
	"testing"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// Halley's client opens a WebSocket while it still polls. Here its comet goes away before that is used, and the polls pass
// through another balancer, so the WebSocket's balancer does not see where the session moves.
func TestUnusedWebSocketFindsItsSessionAfterItsCometHasEnded(t *testing.T) {
	proc.Slow(t)
	for name, c := range map[string]struct{ isKilled, restarts bool }{
		"a stop":               {},
		"a restart":            {restarts: true},
		"a kill":               {isKilled: true},
		"a kill and a restart": {isKilled: true, restarts: true},
	} {
		t.Run(name, func(t *testing.T) {
			proc.NeedMachine(t)
			s, poller, unused := openUnusedSocket(t)
			if c.isKilled {
				s.comets[0].Kill()
			} else {
				s.drainPoller(poller, 0)
				s.comets[0].Stop(proc.Patience)
			}
			s.front.Drops(s.comets[0].Name)
			if c.restarts {
				s.runCommand("undrain", s.comets[0].Name)
				s.again(0)
			}

			reply := connectOn(t, unused, poller.ClientID)
			if c.isKilled {
				if reply.Error != "402::session_unknown" {
					t.Errorf("got the error %q, want the session to be unknown", reply.Error)
				}
				unused.MustHandshake()
				return
			}
			if !reply.Successful {
				t.Fatalf("got the error %q, want the session to continue", reply.Error)
			}
			send(t, unused, fmt.Sprintf(`[{"channel":%q,"clientId":%q,"data":"next"}]`, news, poller.ClientID))
			if got := nextMessage(unused); got != `"next"` {
				t.Errorf("got %q, want the next message of the subscription", got)
			}
		})
	}
}

// After an upgrade, a clientId names a comet that had ended before the balancer started.
func TestUnusedWebSocketFindsASessionWithAnUnknownTag(t *testing.T) {
	proc.Slow(t)
	proc.NeedMachine(t)
	s := openScene(&scene{T: t, movesSessions: true}, 1, "--slow-start", "0s")
	poller := wire.New(t, s.front.URL())
	poller.MustHandshake()
	poller.MustConnect()
	s.add(1)
	s.covered()
	s.drainPoller(poller, 0)
	s.comets[0].Stop(proc.Patience)

	late := s.cloud.Balancer("late", "--slow-start", "0s")
	late.Takes(s.comets[1].Name)
	unused := wire.MustOpen(t, late.URL(), "")
	s.add(1)
	s.covered()
	late.Takes(s.comets[2].Name)
	s.drainPoller(poller, 1)
	s.comets[1].Stop(proc.Patience)
	late.Drops(s.comets[1].Name)

	if reply := connectOn(t, unused, poller.ClientID); !reply.Successful {
		t.Errorf("got the error %q, want the session to continue", reply.Error)
	}
}

func TestUnusedWebSocketIsClosedIfItIgnoresTheLossOfItsSession(t *testing.T) {
	proc.Slow(t)
	proc.NeedMachine(t)
	s, poller, unused := openUnusedSocket(t)
	s.drainPoller(poller, 0)
	if _, err := poller.Disconnect(); err != nil {
		t.Fatal(err)
	}
	s.comets[0].Kill()
	s.front.Drops(s.comets[0].Name)

	const replies = 18 // One follows the search, and the balancer's limit allows for the others.
	for range replies {
		if reply := connectOn(t, unused, poller.ClientID); reply.Error != "402::session_unknown" {
			t.Fatalf("got the error %q, want the session to be unknown", reply.Error)
		}
	}
	if code, _, err := unused.AwaitClose(proc.Patience); code != websocket.CloseServiceRestart {
		t.Errorf("got the close code %d and %v, want %d", code, err, websocket.CloseServiceRestart)
	}
	if n := s.front.Counter("halley_balancer_tunnels_closed_total", `reason="silent"`); n != 0 {
		t.Error("the WebSocket was closed only for its silence")
	}
}

// openUnusedSocket starts two comets. The first has the poller's session and the WebSocket, each through a balancer of its own.
func openUnusedSocket(t *testing.T) (s *scene, poller *wire.Client, unused *wire.Socket) {
	t.Helper()
	s = openScene(&scene{T: t, movesSessions: true}, 1, "--slow-start", "0s")
	other := s.cloud.Balancer("other", "--slow-start", "0s")
	poller = wire.New(t, other.URL())
	poller.MustHandshake()
	poller.MustConnect()
	poller.MustSubscribe(news)
	unused = wire.MustOpen(t, s.front.URL(), "")
	s.add(1)
	s.covered()
	other.Takes(s.comets[1].Name)
	return s, poller, unused
}

// connectOn returns the reply to a connect that is not held.
func connectOn(t *testing.T, socket *wire.Socket, clientID string) wire.Message {
	t.Helper()
	connect := fmt.Sprintf(`[{"channel":"/meta/connect","id":"c","clientId":%q,"connectionType":"websocket","advice":{"timeout":0}}]`, clientID)
	reply, _, err := socket.Ask(connect, "c", proc.Patience)
	if err != nil {
		t.Fatal(err)
	}
	return reply
}

// drainPoller drains the comet with an index, and has a client poll until the next comet has its session.
func (s *scene) drainPoller(poller *wire.Client, index int) {
	s.Helper()
	next := s.comets[index+1]
	s.runCommand("drain", s.comets[index].Name)
	proc.Until(s.T, proc.Patience, "the session has moved", func() error {
		poller.MustConnect()
		if next.Sessions() == 0 {
			return fmt.Errorf("%s has no session", next.Name)
		}
		return nil
	})
}
