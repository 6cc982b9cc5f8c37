package comet

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// x0 is a reply, for what needs one.
var x0 bayeux.Reply

// polled is a connect over HTTP that asks for nothing.
var polled = connectRequest{timeout: -1, interval: -1}

// A session lives for interval + maxInterval after the answer to its last
// handshake or connect, and for maxInterval after anything else.
func TestExpiry(t *testing.T) {
	const slack = 2 * time.Second // the sweeper's period, and one to be sure
	for _, c := range []struct {
		name string
		do   func(t *testing.T, s *Server, session *session)
		life time.Duration
	}{
		{"after the handshake", func(*testing.T, *Server, *session) {}, 10 * time.Second},
		{"after a connect", func(t *testing.T, s *Server, session *session) {
			time.Sleep(5 * time.Second)
			say(t, s, session, `[{"channel":"/meta/connect"}]`)
			session.answerPoll(bayeux.Reply{}, outcomeMessages, 0)
		}, 10 * time.Second},
		{"with an interval that the client asked for", func(t *testing.T, s *Server, session *session) {
			say(t, s, session, `[{"channel":"/meta/connect","advice":{"interval":3000}}]`)
			session.answerPoll(bayeux.Reply{}, outcomeMessages, 0)
		}, 13 * time.Second},
		{"after another message", func(t *testing.T, s *Server, session *session) {
			time.Sleep(8 * time.Second)
			say(t, s, session, `[{"channel":"/b","data":1}]`)
		}, 10 * time.Second},
		{"after a held connect that timed out", func(t *testing.T, s *Server, session *session) {
			h, released := newPoll()
			say(t, s, session, `[{"channel":"/meta/connect"}]`)
			session.holdConnect(h, 20*time.Second)
			if why := <-released; why != outcomeTimeout {
				t.Errorf("released by %v", why)
			}
		}, 10 * time.Second},
		{"after a hang-up", func(t *testing.T, s *Server, session *session) {
			h, _ := newPoll()
			say(t, s, session, `[{"channel":"/meta/connect"}]`)
			session.holdConnect(h, 20*time.Second)
			time.Sleep(15 * time.Second)
			session.endConnectIfHeld(h, outcomeClientGone)
		}, 10 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				s := startSweeper(t, nil)
				session := shake(t, s)
				s.channels.subscribe(session, false, "/b")
				c.do(t, s, session)
				time.Sleep(c.life - time.Millisecond)
				synctest.Wait()
				if s.Sessions() != 1 {
					t.Fatal("expired too early")
				}
				time.Sleep(slack)
				synctest.Wait()
				if s.Sessions() != 0 || session.state != StateExpired {
					t.Fatalf("not expired: %v", session.state)
				}
				if len(s.Interests()) != 0 {
					t.Error("still subscribed")
				}
				if x := say(t, s, session, `[{"channel":"/meta/connect"}]`); x.connects[0].reply.Error != bayeux.ErrorSessionUnknown {
					t.Errorf("answered %v", x.connects[0].reply)
				}
			})
		})
	}
}

// While its connect is held a session does not expire, however long that is.
func TestHeldSessionDoesNotExpire(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		s := startSweeper(t, nil)
		session := shake(t, s)
		say(t, s, session, `[{"channel":"/meta/connect"}]`)
		h, _ := newPoll()
		session.holdConnect(h, time.Hour)
		time.Sleep(59 * time.Minute)
		synctest.Wait()
		if s.Sessions() != 1 {
			t.Error("expired")
		}
		session.endConnectIfHeld(h, outcomeClientGone)
	})
}

// What waits for a session that expires is counted.
func TestExpiredMessagesAreCounted(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		s := startSweeper(t, nil)
		session := shake(t, s)
		s.channels.subscribe(session, false, "/b")
		say(t, s, session, `[{"channel":"/b","data":1},{"channel":"/b","data":2}]`)
		time.Sleep(12 * time.Second)
		synctest.Wait()
		f := &fixture{Server: s, tb: t}
		if n := f.drops("expired"); n != 2 {
			t.Errorf("%v drops counted", n)
		}
	})
}

// A client may ask for less than Timeout, and not for more.
func TestTimeoutOfTheClientIsCapped(t *testing.T) {
	s, err := New(testConfig())
	if err != nil {
		t.Fatal(err)
	}
	session := shake(t, s)
	say(t, s, session, `[{"channel":"/meta/connect"}]`) // the first is not held
	for advice, want := range map[string]time.Duration{
		`{"timeout":5000}`: 5 * time.Second, `{"timeout":3600000}`: s.cfg.Timeout, `{"timeout":0}`: 0, `{}`: s.cfg.Timeout,
	} {
		x := say(t, s, session, `[{"channel":"/meta/connect","advice":`+advice+`}]`)
		if got := x.connects[0].holdFor; got != want {
			t.Errorf("%s: held for %v, want %v", advice, got, want)
		}
	}
}

// A session that the program lets expire is told to handshake, by the connect that is
// held or by the next one, over each transport.
func TestExpire(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		causes := make(chan Cause, 8)
		f.AddSessionListener(SessionListener{Removed: func(_ *Session, why Cause) { causes <- why }})
		const told = `"successful":false,"error":"402::session_unknown","advice":{"reconnect":"handshake"`

		id := f.connected("/a")
		held := f.held(id, `[{"channel":"/meta/connect","clientId":"%"}]`)
		f.waitHeld(id)
		holding := f.Session(id)
		holding.Expire()
		mustHold(t, receive(t, "the held connect", held).body, told)
		holding.Expire() // of an ended session: nothing

		id = f.connected("/a")
		f.post(f.handshake(), `[{"channel":"/meta/subscribe","clientId":"%","subscription":"/b"},{"channel":"/a","clientId":"%","data":1}]`)
		f.Session(id).Expire()
		mustHold(t, f.post(id, `[{"channel":"/meta/connect","clientId":"%"}]`), told)

		ws := f.ws()
		ws.say(`[{"channel":"/meta/handshake"}]`)
		ws.id = clientID(t, ws.hear())
		ws.say(`[{"channel":"/meta/connect","clientId":"%"}]`)
		ws.hear()
		ws.say(`[{"channel":"/meta/connect","clientId":"%"}]`)
		f.waitHeld(ws.id)
		f.Session(ws.id).Expire()
		mustHold(t, ws.hear(), told)
		ws.say(`[{"channel":"/meta/handshake"}]`) // the socket is good for the next session
		if text := ws.hear(); !strings.Contains(text, `"successful":true`) {
			t.Errorf("handshake afterwards: %s", text)
		}

		for range 3 {
			if why := receive(t, "the listener", causes); why != CauseExpired {
				t.Errorf("ended by %s", why)
			}
		}
		if n := f.drops("server"); n != 1 {
			t.Errorf("%v messages are counted as lost", n)
		}
		if n := counter(f.stats.cuts, "server"); n != 3 {
			t.Errorf("%v sessions are counted", n)
		}
		if len(causes) > 0 {
			t.Errorf("told once more: %s", <-causes)
		}
	})
}

// When the server ends a session, messages that no answer can carry are counted as dropped.
func TestDisconnectedWithMessages(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		publisher := f.connected()
		away := f.connected("/a")
		publish(f, publisher, "/a", 1)
		publish(f, publisher, "/a", 2)
		f.Session(away).Disconnect()
		if n := f.drops("server"); n != 2 || f.cutsBy("server") != 1 {
			t.Errorf("%v drops", n)
		}
		mustHold(t, f.post(away, connectBody), "402::session_unknown")

		holding := f.connected("/b")
		poll := f.held(holding, connectBody)
		f.waitHeld(holding)
		f.Session(holding).Batch(func() { // which keeps the connect asleep
			publish(f, publisher, "/b", 3)
			f.Session(holding).Disconnect()
		})
		mustHold(t, receive(t, "the last answer", poll).body, `"data":3`, `/meta/disconnect`, `"reconnect":"none"`)

		peer := f.newSession("p", true)
		peer.acceptHandshake(longPolling)
		f.sessions.add(peer)
		peer.enqueue(&outgoing{json: []byte("{}")})
		f.DropSession("p")
		if n := f.drops("server"); n != 2 || f.drops("replaced") != 1 || f.cutsBy("replaced") != 1 || f.cutsBy("server") != 2 {
			t.Errorf("%v drops, %v of peers", n, f.drops("replaced"))
		}
	})
}
