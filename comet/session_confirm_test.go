package comet

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/movewire"
)

const connectAtOnce = `[{"channel":"/meta/connect","clientId":"%","id":"9","advice":{"timeout":0}}]`

// listening returns a client without acknowledgements that has a connect held on its WebSocket.
func (f *fixture) listening() *wsClient {
	f.tb.Helper()
	c := f.ws().shake("/b")
	c.say(connectBody)
	f.waitHeld(c.id)
	return c
}

// hearsAndIsAsked reads a message and the early reply behind it, and returns that reply.
func (c *wsClient) hearsAndIsAsked(t *testing.T) string {
	t.Helper()
	began := time.Now()
	mustHold(t, c.hear(), `"data":`)
	reply := c.hear()
	mustHold(t, reply, `"/meta/connect"`, `"successful":true`)
	if waited := time.Since(began); waited > 0 {
		t.Errorf("the connect was answered after %v, want at once", waited)
	}
	return reply
}

func (c *wsClient) closeWith(code int, reason string) {
	c.WriteMessage(websocket.CloseMessage, websocket.FormatCloseMessage(code, reason))
	synctest.Wait()
	c.Close()
}

// stopConfirming makes a session go on after any failure, for tests of what happens to its unwritten messages.
func (f *fixture) stopConfirming(id string) {
	s := f.session(id)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.confirm = nil
}

// stoppingCloud has heard a balancer's goodbye just now.
type stoppingCloud struct{ *fakeCloud }

func (stoppingCloud) LastBalancerStop() time.Time { return time.Now() }

func TestReturnWithAnUnconfirmedMessageNeedsAHandshake(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		isQuiet, confirms, hasGoodbye bool
		end                           func(*wsClient)
		goesOn                        bool
	}{
		"a change of network":           {end: func(*wsClient) {}},
		"a reset":                       {end: func(c *wsClient) { c.Close() }},
		"a close":                       {end: func(c *wsClient) { c.closeWith(websocket.CloseNormalClosure, "") }},
		"a frozen page":                 {end: func(c *wsClient) { c.closeWith(websocket.CloseGoingAway, "") }},
		"a reset around a goodbye":      {end: func(c *wsClient) { c.Close() }, hasGoodbye: true},
		"the code 1001 after a goodbye": {end: func(c *wsClient) { c.closeWith(websocket.CloseGoingAway, "") }, hasGoodbye: true, goesOn: true},
		"a stopping balancer":           {end: func(c *wsClient) { c.closeWith(websocket.CloseGoingAway, "stopping") }, goesOn: true},
		"a reset without traffic":       {end: func(c *wsClient) { c.Close() }, isQuiet: true, goesOn: true},
		"a reset after a confirmation":  {end: func(c *wsClient) { c.Close() }, confirms: true, goesOn: true},
		"a close after a confirmation":  {end: func(c *wsClient) { c.closeWith(websocket.CloseNormalClosure, "") }, confirms: true, goesOn: true},
	} {
		for way, connect := range map[string]func(f *fixture, id, body string) string{"WebSocket": (*fixture).askOnNewSocket, "HTTP": (*fixture).post} {
			t.Run(name+", "+way, func(t *testing.T) {
				t.Parallel()
				testenv.Run(t, func(t *testing.T) {
					f := startPrepared(t, nil, func(s *Server) {
						if c.hasGoodbye {
							s.SetCloud(stoppingCloud{&fakeCloud{comet: s}})
						}
					})
					client := f.listening()
					if !c.isQuiet {
						publish(f, f.connected(), "/b", 1)
						client.hearsAndIsAsked(t)
					}
					if c.confirms {
						client.say(connectBody)
						f.waitHeld(client.id)
					}
					c.end(client)
					time.Sleep(time.Second)
					want, wantCuts := "402::session_unknown", 1.0
					if c.goesOn {
						want, wantCuts = `"successful":true`, 0
					}
					mustHold(t, connect(f, client.id, connectAtOnce), want)
					if got := f.cutsBy("in_transit"); got != wantCuts {
						t.Errorf("%v sessions were counted, want %v", got, wantCuts)
					}
				})
			})
		}
	}
}

func TestConnectConfirmsOnlyTheMessagesBeforeItsReply(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		client, publisher := f.listening(), f.connected()
		publish(f, publisher, "/b", 1)
		client.hearsAndIsAsked(t)
		publish(f, publisher, "/b", 2)
		time.Sleep(time.Second)
		client.say(connectBody)
		client.hearsAndIsAsked(t)
		client.Close()
		mustHold(t, f.askOnNewSocket(client.id, connectAtOnce), "402::session_unknown")
	})
}

func TestMessagesThatLeaveWithAReplyNeedNoOtherOne(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, func(c *Config) { c.MetaConnectDeliverOnly = true })
		client := f.listening()
		publish(f, f.connected(), "/b", 1)
		client.hearsAndIsAsked(t)
		client.say(connectBody)
		f.waitHeld(client.id)
		client.Close()
		mustHold(t, f.askOnNewSocket(client.id, connectAtOnce), `"successful":true`)
	})
}

func TestEarlyReplyAdvisesNoPause(t *testing.T) {
	t.Parallel()
	for _, connectOnly := range []bool{false, true} {
		testenv.Run(t, func(t *testing.T) {
			f := start(t, func(c *Config) {
				c.Interval, c.Timeout, c.MetaConnectDeliverOnly = 2*time.Second, 3*time.Second, connectOnly
			})
			client := f.listening()
			publish(f, f.connected(), "/b", 1)
			mustHold(t, client.hearsAndIsAsked(t), `"interval":0`)
			client.say(connectBody)
			mustHold(t, client.hear(), `"interval":2000`)
		})
	}
}

// Faye's client repeats the unanswered messages of its old session on the WebSocket of its new one.
func TestMessageOfAnOldSessionTakesNoSocketThatAwaitsAConfirmation(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		client, old := f.listening(), f.connected()
		publish(f, old, "/b", 1)
		client.hearsAndIsAsked(t)
		client.say(`[{"channel":"/other","clientId":"` + old + `","data":1}]`)
		client.hear()
		client.say(connectAtOnce)
		mustHold(t, client.hear(), `"successful":true`)
	})
}

func TestEarlyReplyLeavesASlowListenerItsTime(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, func(c *Config) { c.Timeout, c.MaxInterval = 30*time.Second, 10*time.Second })
		slow, stuck, gone := f.listening(), f.listening(), f.listening()
		publish(f, f.connected(), "/b", 1)
		for _, c := range []*wsClient{slow, stuck, gone} {
			c.hearsAndIsAsked(t)
		}
		gone.Close()
		time.Sleep(12 * time.Second)
		if f.Session(gone.id) != nil {
			t.Error("a session without a connection has outlived its max-interval")
		}
		time.Sleep(27 * time.Second)
		slow.say(connectAtOnce)
		mustHold(t, slow.hear(), `"successful":true`)
		time.Sleep(3 * time.Second)
		if f.Session(stuck.id) != nil {
			t.Error("a session has outlived the time of a held connect and its max-interval")
		}
	})
}

func TestEverySessionOfABusyCometIsAskedAtOnce(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		clients := make([]*wsClient, 600)
		for i := range clients {
			clients[i] = f.listening()
		}
		publish(f, f.connected(), "/b", 1)
		for _, c := range clients {
			c.hearsAndIsAsked(t)
		}
	})
}

// A crash of a proxy ends a session whose last message is in doubt, so a comet that is not busy leaves none in doubt.
func TestCometThatIsNotBusyAsksForEachMessageAtOnce(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		client, publisher := f.listening(), f.connected()
		publish(f, publisher, "/b", 0)
		client.hearsAndIsAsked(t)
		for i := range 1200 { // more than the budget of one period
			time.Sleep(5 * time.Millisecond)
			began := time.Now()
			steps := []func(){func() { client.say(connectBody) }, func() { publish(f, publisher, "/b", i) }}
			if isMessageFirst := i%2 == 1; isMessageFirst {
				slices.Reverse(steps)
			}
			for _, step := range steps {
				step()
				synctest.Wait()
			}
			client.hearsAndIsAsked(t)
			if waited := time.Since(began); waited != 0 {
				t.Fatalf("message %d was asked for after %v, want at once", i, waited)
			}
		}
	})
}

func TestEarlyRepliesOfABusyCometAreSpaced(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	// The first message is asked for at once. The second one, and the connect that confirms the first, follow at these times.
	for name, c := range map[string]struct{ connect, message, wantReply time.Duration }{
		"the end of a burst":             {connect: 10 * ms, message: 50 * ms, wantReply: 250 * ms},
		"a message before the connect":   {connect: 50 * ms, message: 10 * ms, wantReply: 250 * ms},
		"a message that takes the reply": {connect: 10 * ms, message: 210 * ms, wantReply: 210 * ms},
		"a distant client":               {connect: 300 * ms, message: 10 * ms, wantReply: 300 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				f := start(t, nil)
				client, publisher := f.listening(), f.connected()
				for f.unspacedReplies.Take() {
				}
				publish(f, publisher, "/b", 1)
				client.hearsAndIsAsked(t)
				began := time.Now()
				var connecting sync.WaitGroup
				connecting.Go(func() {
					time.Sleep(c.connect)
					client.say(connectBody)
				})
				time.Sleep(c.message)
				publish(f, publisher, "/b", 2)
				mustHold(t, client.hear(), `"data":2`)
				if got := time.Since(began); got != c.message {
					t.Errorf("the message came after %v, want %v", got, c.message)
				}
				mustHold(t, client.hear(), `"/meta/connect"`, `"interval":0`)
				if got := time.Since(began); got != c.wantReply {
					t.Errorf("the reply came after %v, want %v", got, c.wantReply)
				}

				connecting.Wait()
				client.say(connectBody)
				f.waitHeld(client.id)
				client.Close()
				mustHold(t, f.askOnNewSocket(client.id, connectAtOnce), `"successful":true`)
			})
		})
	}
}

func TestSessionThatMayHaveLostAMessageCannotMove(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		client := f.listening()
		publish(f, f.connected(), "/b", 1)
		client.hearsAndIsAsked(t)
		client.Close()
		synctest.Wait()
		if why, mayPass := f.session(client.id).obstacleToMove(); why != movewire.Connection || mayPass {
			t.Errorf("got the obstacle %q, which may pass: %t; want %q for good", why, mayPass, movewire.Connection)
		}
	})
}
