package comet

import (
	"strings"
	"sync"
	"testing"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// tracer is an extension that notes what it sees, and does what ext says.
func tracer(t *testing.T, name string, note func(string)) Extension {
	does := func(m *Message, where string) bool {
		switch m.ExtField(where).Text() {
		case name + " deletes":
			return false
		case name + " fails":
			panic("a fault")
		case name + " answers":
			*m.Reply = m.Reply.Fail("499::own")
			return false
		}
		return true
	}
	return Extension{
		Incoming: func(m *Message) bool { note(name + " in " + m.Channel); return does(m, "in") },
		Reply: func(m *Message) bool {
			note(name + " reply " + m.Reply.Channel)
			m.Reply.SetExt(name, "1")
			return does(m, "reply")
		},
		Outgoing: func(to *Session, m *Message) bool {
			where := " all "
			if to != nil {
				where = " one "
			}
			note(name + where + m.Channel)
			m.SetExt("seen", bayeux.String(m.ExtField("seen").Text()+name))
			return does(m, "out")
		},
	}
}

func TestExtensionOrder(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := startRegistered(t, nil)
		var mu sync.Mutex
		var trace []string
		note := func(s string) { mu.Lock(); defer mu.Unlock(); trace = append(trace, s) }
		traced := func(want string) {
			t.Helper()
			mu.Lock()
			defer mu.Unlock()
			mustBe(t, strings.Join(trace, ", "), want)
			trace = nil
		}
		id, other := f.unconnected("/a"), f.unconnected("/a")
		remove := []func(){f.AddExtension(tracer(t, "1", note)), f.AddExtension(tracer(t, "2", note))}
		f.Session(id).AddExtension(tracer(t, "3", note))
		f.Session(id).AddExtension(tracer(t, "4", note))

		mustBe(t, f.post(id, `[{"channel":"/a","clientId":"%","data":1}]`),
			`[{"channel":"/a","data":1,"ext":{"seen":"2143"}},{"channel":"/a","successful":true,"ext":{"2":1,"1":1,"4":1,"3":1}}]`)
		traced("1 in /a, 2 in /a, 3 in /a, 4 in /a, 2 all /a, 1 all /a, 4 one /a, 3 one /a, 2 reply /a, 1 reply /a, 4 reply /a, 3 reply /a")

		// What the others get is as it was before the extensions of one session.
		mustHold(t, f.post(other, `[{"channel":"/meta/connect","clientId":"%","advice":{"timeout":0}}]`),
			`[{"channel":"/a","data":1,"ext":{"seen":"21"}},{"channel":"/meta/connect","successful":true,`, `"ext":{"2":1,"1":1}}]`)
		traced("1 in /meta/connect, 2 in /meta/connect, 2 reply /meta/connect, 1 reply /meta/connect")

		if err := f.Session(id).Deliver("/d", 1); err != nil {
			t.Fatal(err)
		}
		traced("2 one /d, 1 one /d, 4 one /d, 3 one /d")

		mustHold(t, f.request("POST", "/cometd", `[{"channel":"/meta/handshake"}]`).body, `"successful":true`, `"ext":{"2":1,"1":1}`)
		traced("1 in /meta/handshake, 2 in /meta/handshake, 2 reply /meta/handshake, 1 reply /meta/handshake")
		mustHold(t, f.post("gone", `[{"channel":"/meta/connect","clientId":"%"}]`), "402::session_unknown", `"ext":{"2":1,"1":1}`)
		traced("1 in /meta/connect, 2 in /meta/connect, 2 reply /meta/connect, 1 reply /meta/connect")

		for _, r := range remove {
			r()
		}
		mustHold(t, f.post(f.unconnected("/a"), `[{"channel":"/a","clientId":"%","data":2}]`), `{"channel":"/a","data":2},{"channel":"/a","successful":true}`)
	})
}

func TestExtensionVetoes(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := startRegistered(t, nil)
		f.AddExtension(tracer(t, "1", func(string) {}))
		f.AddExtension(tracer(t, "2", func(string) {}))
		id := f.unconnected("/a")
		for _, c := range []struct{ message, want string }{
			{`{"channel":"/a","clientId":"%","data":1,"ext":{"in":"1 deletes"}}`, `[{"channel":"/a","successful":false,"error":"404::message_deleted"`},
			{`{"channel":"/a","clientId":"%","data":1,"ext":{"in":"2 answers"}}`, `[{"channel":"/a","successful":false,"error":"499::own"`},
			{`{"channel":"/a","clientId":"%","data":1,"ext":{"in":"2 fails"}}`, `[{"channel":"/a","successful":false,"error":"500::internal_error"`},
			{`{"channel":"/a","clientId":"%","data":1,"ext":{"out":"2 deletes"}}`, `[{"channel":"/a","successful":false,"error":"404::message_deleted"`},
			{`{"channel":"/a","clientId":"%","data":1,"ext":{"out":"1 fails"}}`, `[{"channel":"/a","data":1,"ext":{"seen":"21"}},{"channel":"/a","successful":true`},
			{`{"channel":"/a","clientId":"%","data":1,"ext":{"reply":"2 fails"}}`, `"ext":{"2":1,"1":1}}]`},
			{`{"channel":"/b","clientId":"%","data":1,"ext":{"reply":"1 deletes"}}`, `[]`},
			{`{"channel":"/meta/subscribe","clientId":"%","subscription":"/c","ext":{"in":"1 deletes"}}`, `"subscription":"/c","ext":`},
			{`{"channel":"/meta/connect","clientId":"%","ext":{"in":"1 deletes"}}`, `[{"channel":"/meta/connect","successful":false,"error":"404::message_deleted"`},
			{`{"channel":"/meta/handshake","ext":{"in":"1 deletes"}}`, `[{"channel":"/meta/handshake","successful":false,"error":"404::message_deleted"`},
		} {
			if got := f.post(id, "["+c.message+"]"); !strings.HasPrefix(got, c.want) && (c.want[0] == '[' || !strings.Contains(got, c.want)) {
				t.Errorf("%s: %s, want %s", c.message, got, c.want)
			}
		}
		if n := len(f.channel("/c").Subscribers()); n != 0 {
			t.Errorf("%d subscribers", n)
		}
	})
}

// A held connect's reply is seen when it is answered, on each transport, parked or not.
func TestExtensionsSeeHeldConnects(t *testing.T) {
	t.Parallel()
	bothWays(t, testHeldConnects)
}

func testHeldConnects(t *testing.T) {
	f := start(t, nil)
	f.AddExtension(Extension{Reply: func(m *Message) bool {
		m.Reply.SetExt("state", bayeux.String(m.From.State().String())) // takes the session's lock
		return m.ID != "silent"
	}})
	id := f.connected("/a")
	held := f.held(id, `[{"channel":"/meta/connect","clientId":"%","id":"1"}]`)
	f.waitHeld(id)
	f.waitParked(1)
	c := f.ws().shake("/a")
	f.stopConfirming(c.id)
	c.say(`[{"channel":"/meta/connect","clientId":"%","id":"silent","advice":{"timeout":0}}]`)
	c.say(`[{"channel":"/meta/connect","clientId":"%","id":"2"}]`)
	f.waitHeld(c.id)
	if err := f.channel("/a").Publish(nil, 1); err != nil {
		t.Fatal(err)
	}
	mustHold(t, receive(t, "the answer", held).body, `[{"channel":"/a","data":1},{"id":"1",`, `"ext":{"state":"connected"}}]`)
	mustBe(t, c.hear(), `[{"channel":"/a","data":1}]`)
	f.Session(c.id).Disconnect()
	mustHold(t, c.hear()+c.hear(), `{"channel":"/meta/disconnect","successful":true}`, `"id":"2"`, `"reconnect":"none"`, `"ext":{"state":"disconnected"}}]`)
}

func TestExtensionsMayNotRename(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := startRegistered(t, nil)
		f.AddExtension(Extension{Incoming: func(m *Message) bool {
			if to := m.ExtField("to"); to != "" {
				m.Set("channel", to)
			}
			return true
		}})
		id := f.unconnected("/b")
		mustBe(t, f.post(id, `[{"channel":"/a","clientId":"%","data":1,"ext":{"to":"/b"}}]`), `[{"data":1,"channel":"/b"},{"channel":"/a","successful":true}]`)
		for _, to := range []string{"b", "/meta/disconnect", "/service/x"} {
			mustHold(t, f.post(id, `[{"channel":"/a","clientId":"%","data":1,"ext":{"to":"`+to+`"}}]`), "405::channel_invalid")
		}
	})
}

// A session whose extensions have no Outgoing function still gets the shared encoding.
func TestBroadcastIsSharedBesideExtensions(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := startRegistered(t, nil)
		sees := Extension{Incoming: func(*Message) bool { return true }, Reply: func(*Message) bool { return true }}
		queued := func(id string) *outgoing {
			t.Helper()
			s := f.session(id)
			s.mu.Lock()
			defer s.mu.Unlock()
			if len(s.mailbox.Waiting()) != 1 {
				t.Fatalf("%d messages wait", len(s.mailbox.Waiting()))
			}
			return s.mailbox.Waiting()[0]
		}
		plain, seeing, changing := f.connected("/a"), f.connected("/a"), f.connected("/a")
		f.Session(seeing).AddExtension(sees)
		f.Session(changing).AddExtension(Extension{Outgoing: func(_ *Session, m *Message) bool { m.Set("mark", "1"); return true }})
		if err := f.channel("/a").Publish(nil, 1); err != nil {
			t.Fatal(err)
		}
		if queued(plain) != queued(seeing) {
			t.Error("encoded anew for one that does not look")
		}
		mustBe(t, string(queued(changing).json), `{"channel":"/a","data":1,"mark":1}`)
	})
}

var passingExtension = Extension{Incoming: func(*Message) bool { return true }}

// extendingPolicy adds an extension at a handshake, and on arrival if it repeats that.
type extendingPolicy struct {
	strict
	repeats bool
}

func (extendingPolicy) CanHandshake(s *Session, _ *Message) Decision {
	s.AddExtension(passingExtension)
	return Allow()
}

func (extendingPolicy) SaveLogin(*Session) (string, bool) { return "", true }

func (p extendingPolicy) RestoreLogin(s *Session, _ string) bool {
	if p.repeats {
		s.AddExtension(passingExtension)
	}
	return true
}

func TestExtensionIsAddedAgainOrPreventsTheMove(t *testing.T) {
	t.Parallel()
	byListener := func(e Extension) func(*Server) {
		return func(srv *Server) {
			srv.AddSessionListener(SessionListener{Added: func(s *Session, _ *Message) { s.AddExtension(e) }})
		}
	}
	byServerExtension := func(srv *Server) {
		srv.AddExtension(Extension{Incoming: func(m *Message) bool {
			m.From.AddExtension(passingExtension)
			return true
		}})
	}
	for name, c := range map[string]struct {
		setUp               func(*Server)
		isReleased, arrives bool
	}{
		"listener":                {byListener(passingExtension), true, true},
		"policy":                  {func(s *Server) { s.SetPolicy(extendingPolicy{repeats: true}) }, true, true},
		"only in CanHandshake":    {func(s *Server) { s.SetPolicy(extendingPolicy{}) }, true, false},
		"outgoing":                {byListener(Extension{Outgoing: func(*Session, *Message) bool { return true }}), false, false},
		"extension of the server": {byServerExtension, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				newComet := func() *Server {
					srv := newServer(t, nil)
					c.setUp(srv)
					return srv
				}
				s := shake(t, newComet())
				for range 2 { // A session that has arrived must be able to move on.
					if why, _ := s.obstacleToMove(); (why != movewire.Unsupported) != c.isReleased {
						t.Fatalf("got the obstacle %q, want a release: %v", why, c.isReleased)
					}
					arrived, why := carryOver(t, s, newComet())
					if (why == "") != c.arrives {
						t.Fatalf("got the failure %q, want an arrival: %v", why, c.arrives)
					}
					if !c.arrives {
						return
					}
					s = arrived
				}
			})
		})
	}
}

func TestLateExtensionPreventsMovesUntilItIsRemoved(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := shake(t, newServer(t, nil))
		remove := s.asPublic().AddExtension(passingExtension)
		if why, _ := s.obstacleToMove(); why != movewire.Unsupported {
			t.Errorf("got the obstacle %q, want %q", why, movewire.Unsupported)
		}
		remove()
		if _, why := carryOver(t, s, newServer(t, nil)); why != "" {
			t.Errorf("without the extension, the move has failed: %s", why)
		}
	})
}
