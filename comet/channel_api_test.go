package comet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestListeners(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := startRegistered(t, nil)
		var order []string
		note := func(name string) Listener {
			return func(m *Message) bool {
				order = append(order, name)
				if m.From == nil || m.Forwarded || m.ClientID != m.From.ID() {
					t.Errorf("%s: %+v", name, m)
				}
				switch m.Data {
				case `"delete"`:
					return false
				case `"fault"`:
					panic("a fault")
				case `"change"`:
					m.Set("data", `"changed"`)
				}
				return true
			}
		}
		var remove []func()
		for _, name := range []string{"/a/b", "/**", "/a/*", "/a/**", "/a/b"} {
			remove = append(remove, f.channel(name).AddListener(note(name)))
		}
		id := f.unconnected("/a/b")
		publish := func(data string) string {
			return f.post(id, `[{"channel":"/a/b","clientId":"%","id":"1","data":`+data+`}]`)
		}
		mustBe(t, publish("1"), `[{"channel":"/a/b","data":1},{"id":"1","channel":"/a/b","successful":true}]`)
		mustBe(t, strings.Join(order, " "), "/** /a/** /a/* /a/b /a/b")
		mustBe(t, publish(`"change"`), `[{"channel":"/a/b","data":"changed"},{"id":"1","channel":"/a/b","successful":true}]`)
		order = nil
		mustBe(t, publish(`"delete"`), `[{"id":"1","channel":"/a/b","successful":false,"error":"404::message_deleted"}]`)
		mustBe(t, strings.Join(order, " "), "/**")
		mustBe(t, publish(`"fault"`), `[{"id":"1","channel":"/a/b","successful":false,"error":"500::internal_error"}]`)
		for _, f := range remove {
			f()
			f() // twice is once
		}
		mustHold(t, publish(`"fault"`), `"successful":true`)
		if f.hasCallbacks() {
			t.Error("something is left")
		}
	})
}

func TestListenersOfTheCloud(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := startRegistered(t, nil)
		var got []*Message
		f.channel("/a").AddListener(func(m *Message) bool { got = append(got, m); return m.Data != "0" })
		id := f.connected("/a")
		for _, data := range []string{"0", "1"} {
			m, _ := newMessage("/a", bayeux.RawJSON(data))
			f.Deliver(m)
		}
		if len(got) != 2 || !got[1].Forwarded || got[1].From != nil {
			t.Errorf("%+v", got)
		}
		mustBe(t, f.post(id, `[{"channel":"/meta/connect","clientId":"%"}]`)[:24], `[{"channel":"/a","data":`)
		if n := len(f.Session(id).Subscriptions()); n != 1 {
			t.Errorf("%d subscriptions", n)
		}
	})
}

func TestChannelPublish(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := startRegistered(t, nil)
		f.SetPolicy(strict{publish: func(*Session, string, *Message) Decision { return Deny("") }})
		a := f.channel("/a/")
		id, other := f.unconnected("/a"), f.unconnected("/**")
		if err := a.Publish(nil, map[string]int{"n": 1}); err != nil {
			t.Fatal(err)
		}
		a.SetBroadcastToPublisher(false)
		if err := a.Publish(f.Session(id), "two"); err != nil {
			t.Fatal(err)
		}
		take := func(id string) string {
			return f.post(id, `[{"channel":"/meta/subscribe","clientId":"%","subscription":"/x"}]`)
		}
		mustHold(t, take(id), `[{"channel":"/a","data":{"n":1}},{"channel":"/meta`)
		mustHold(t, take(other), `[{"channel":"/a","data":{"n":1}},{"channel":"/a","data":"two"},{"channel":"/meta`)
		if n := len(a.Subscribers()); n != 1 || a.Subscribers()[0].ID() != id {
			t.Errorf("%d subscribers", n)
		}
		a.AddListener(func(*Message) bool { return false })
		if err := a.Publish(nil, 3); !errors.Is(err, ErrDeleted) {
			t.Errorf("%v", err)
		}
		if err := a.Publish(nil, func() {}); err == nil {
			t.Error("a function was published")
		}
		for _, name := range []string{"/meta/connect", "/a/*"} {
			if err := f.channel(name).Publish(nil, 1); !errors.Is(err, bayeux.ErrChannel) {
				t.Errorf("%s: %v", name, err)
			}
		}
		if _, err := f.Channel("a"); !errors.Is(err, bayeux.ErrChannel) {
			t.Errorf("%v", err)
		}
	})
}

func TestSessionListeners(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := startRegistered(t, nil)
		events := make(chan string, 20)
		remove := f.AddSessionListener(SessionListener{
			Added: func(s *Session, m *Message) {
				s.OnRemoved(func(_ *Session, why Cause) { events <- "own " + string(why) })
				events <- "added " + string(m.ExtField("n")) + fmt.Sprint(f.Session(s.ID()) == s, s.State())
			},
			Removed: func(s *Session, why Cause) { events <- "removed " + string(why) + fmt.Sprint(len(s.Subscriptions())) },
		})
		f.AddSessionListener(SessionListener{Added: func(*Session, *Message) { panic("a fault") }})
		f.AddSubscriptionListener(SubscriptionListener{
			Subscribed:   func(s *Session, channel string, m *Message) { events <- "in " + channel + fmt.Sprint(m.From == s) },
			Unsubscribed: func(s *Session, channel string, m *Message) { events <- "out " + channel + fmt.Sprint(m == nil) },
		})
		f.channel("/a").AddSubscriptionListener(SubscriptionListener{Subscribed: func(*Session, string, *Message) { events <- "a" }})
		next := func(want ...string) {
			t.Helper()
			for _, w := range want {
				mustBe(t, receive(t, w, events), w)
			}
		}
		id := clientID(t, f.post("?", `[{"channel":"/meta/handshake","ext":{"n":1}}]`))
		next("added 1true handshaken")
		f.post(id, `[{"channel":"/meta/subscribe","clientId":"%","subscription":["/a","/b","/a","/service/c"]}]`)
		next("in /atrue", "a", "in /btrue")
		f.post(id, `[{"channel":"/meta/unsubscribe","clientId":"%","subscription":["/b","/b"]}]`)
		next("out /bfalse")
		f.post(id, `[{"channel":"/meta/disconnect","clientId":"%"}]`)
		next("out /atrue", "own client", "removed client0")

		gone := f.Session(f.handshake())
		next("added true handshaken")
		gone.Disconnect()
		gone.Disconnect()
		next("own server", "removed server0")
		gone.OnRemoved(func(_ *Session, why Cause) { events <- "late " + string(why) })
		next("late server")

		s := f.session(f.handshake())
		next("added true handshaken")
		s.mu.Lock()
		s.deadline = s.deadline.Add(-f.cfg.MaxInterval * 2)
		s.mu.Unlock()
		next("own expired", "removed expired0")

		remove()
		f.handshake()
		select {
		case e := <-events:
			t.Errorf("after all: %s", e)
		default:
		}
	})
}

func TestServerDisconnect(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := startRegistered(t, nil)
		id := f.connected()
		s := f.Session(id)
		held := f.held(id, `[{"channel":"/meta/connect","clientId":"%","id":"7"}]`)
		f.waitHeld(id)
		s.Disconnect()
		mustBe(t, receive(t, "the answer", held).body, `[{"channel":"/meta/disconnect","successful":true},{"id":"7","channel":"/meta/connect","successful":true,"advice":{"reconnect":"none","interval":0,"timeout":20000}}]`)
		if s.State() != StateDisconnected || f.Session(id) != nil {
			t.Errorf("state %v", s.State())
		}
		if err := s.Deliver("/a", 1); !errors.Is(err, ErrEnded) {
			t.Errorf("%v", err)
		}
	})
}

func TestSessionHandle(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := startRegistered(t, nil)
		id := f.connected("/b", "/a")
		s := f.Session(id)
		if s.ID() != id || s.Local() || s.RemoteAddr() == nil || !slices.Equal(s.Subscriptions(), []string{"/a", "/b"}) || len(f.AllSessions()) != 1 || f.AllSessions()[0] != s {
			t.Errorf("%v %v", s.RemoteAddr(), s.Subscriptions())
		}
		s.SetAttribute("a", 1)
		s.SetAttribute("b", 2)
		s.SetAttribute("a", nil)
		if s.Attribute("a") != nil || s.Attribute("b") != 2 {
			t.Error("attributes")
		}
		held := f.held(id, `[{"channel":"/meta/connect","clientId":"%","id":"7"}]`)
		f.waitHeld(id)
		s.Batch(func() {
			for i := range 3 {
				if err := s.Deliver("/not/subscribed", i); err != nil {
					t.Error(err)
				}
			}
		})
		mustHold(t, receive(t, "the answer", held).body, `"data":0},`, `"data":1},`, `"data":2},`)
		for _, channel := range []string{"x", "/a/*"} {
			if err := s.Deliver(channel, 1); !errors.Is(err, bayeux.ErrChannel) {
				t.Errorf("%s: %v", channel, err)
			}
		}
	})
}

// everywhere calls everything of a comet from each kind of callback.
type everywhere struct {
	f    *fixture
	busy atomic.Bool // what is called from a callback has callbacks itself

	mu   sync.Mutex
	seen map[string]int
}

func (e *everywhere) call(where string, session *Session) {
	if !e.busy.CompareAndSwap(false, true) {
		return
	}
	defer e.busy.Store(false)
	e.mu.Lock()
	e.seen[where]++
	e.mu.Unlock()
	f := e.f
	c := f.channel("/from/callbacks")
	c.AddListener(func(*Message) bool { return true })()
	c.AddAuthorizer(GrantTo(OperationPublish))()
	c.SetPersistent(true)
	c.Publish(session, where)
	c.Subscribers()
	f.AddExtension(Extension{})()
	f.AddSessionListener(SessionListener{})()
	if session != nil {
		session.SetAttribute("a", session.Attribute("a"))
		session.Batch(func() { session.Deliver("/from/callbacks", where) })
		session.Subscriptions()
		session.State()
		session.SetTimeout(-1)
		session.AddExtension(Extension{})()
		session.OnRemoved(func(*Session, Cause) {})
	}
	for _, s := range f.AllSessions() {
		s.Transport()
	}
	l := f.NewLocalSession()
	l.Handshake("")
	l.Subscribe("/from/callbacks", func(*bayeux.Message) {})
	l.Publish("/from/callbacks", where)
	l.Session().Disconnect()
}

func (e *everywhere) decide(where string) func(*Session, string, *Message) Decision {
	return func(s *Session, _ string, _ *Message) Decision { e.call(where, s); return Allow() }
}

func (e *everywhere) extension(where string) Extension {
	return Extension{
		Incoming: func(m *Message) bool { e.call(where+" incoming", m.From); return true },
		Reply:    func(m *Message) bool { e.call(where+" reply", m.From); return true },
		Outgoing: func(to *Session, _ *Message) bool { e.call(where+" outgoing", to); return true },
	}
}

func (e *everywhere) install(t *testing.T, s *Server) {
	s.SetPolicy(strict{
		handshake: func(s *Session, _ *Message) Decision { e.call("handshake", s); return Allow() },
		create:    e.decide("create"), subscribe: e.decide("subscribe"), publish: e.decide("publish"),
	})
	all, err := s.Channel("/**")
	if err != nil {
		t.Fatal(err)
	}
	all.AddListener(func(m *Message) bool { e.call("listener", m.From); return true })
	all.AddAuthorizer(func(_ Operation, _ string, s *Session, _ *Message) Verdict { e.call("authorizer", s); return Grant() })
	s.AddSessionListener(SessionListener{
		Added:   func(s *Session, _ *Message) { e.call("added", s); s.AddExtension(e.extension("session")) },
		Removed: func(s *Session, _ Cause) { e.call("removed", s) },
	})
	s.AddSubscriptionListener(SubscriptionListener{
		Subscribed:   func(s *Session, _ string, _ *Message) { e.call("subscribed", s) },
		Unsubscribed: func(s *Session, _ string, _ *Message) { e.call("unsubscribed", s) },
	})
	s.AddExtension(e.extension("server"))
	if _, err := s.HandleService("/service/s", func(m *Message) (any, error) { e.call("service", m.From); return 1, nil }); err != nil {
		t.Fatal(err)
	}
	if _, err := s.HandleCall("c", func(_ context.Context, m *Message) (any, error) { e.call("call", m.From); return 1, nil }); err != nil {
		t.Fatal(err)
	}
}

// Callbacks run under no lock: each may call everything, for clients of each kind.
func TestCallbacksMayCallEverything(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		e := &everywhere{seen: make(map[string]int)}
		e.busy.Store(true)
		f := startPrepared(t, nil, func(s *Server) { e.install(t, s) })
		e.f = f
		e.busy.Store(false)

		const publishes = `[{"channel":"/a","clientId":"%","data":1},{"channel":"/service/s","clientId":"%","data":1},{"channel":"/service/c","clientId":"%","id":"1","data":1},` +
			`{"channel":"/meta/unsubscribe","clientId":"%","subscription":"/b"}]`
		// One callback at a time does it, and the others pass: by chance one may have its
		// turn late.
		for round := 0; e.missing() != "" && round < 2000; round++ {
			id := f.connected("/a", "/b")
			f.post(id, publishes)
			held := f.held(id, `[{"channel":"/meta/connect","clientId":"%","advice":{"timeout":1}}]`)
			receive(t, "the answer", held)
			f.post(id, `[{"channel":"/meta/disconnect","clientId":"%"}]`)

			c := f.ws()
			c.say(`[{"channel":"/meta/handshake"}]`)
			c.id = clientID(t, c.hear())
			c.say(`[{"channel":"/meta/connect","clientId":"%"}]`)
			c.say(`[{"channel":"/meta/subscribe","clientId":"%","subscription":["/a","/b"]}]`)
			c.say(publishes)
			c.say(`[{"channel":"/meta/connect","clientId":"%","id":"held"}]`)
			c.say(`[{"channel":"/meta/disconnect","clientId":"%","id":"last"}]`)
			for !strings.HasPrefix(c.hear(), `[{"id":"last"`) {
			}
			c.Close()

			l := f.NewLocalSession()
			if err := l.Handshake(""); err != nil {
				t.Fatal(err)
			}
			heard := make(chan struct{}, 100)
			if err := l.Subscribe("/a", func(*bayeux.Message) { e.call("local", l.Session()); heard <- struct{}{} }); err != nil {
				t.Fatal(err)
			}
			if err := l.Publish("/a", 1); err != nil {
				t.Fatal(err)
			}
			receive(t, "a message", heard)
			if err := l.Disconnect(); err != nil {
				t.Fatal(err)
			}
		}
		if where := e.missing(); where != "" {
			t.Errorf("nothing was called from %s", where)
		}
	})
}

// missing lists the kinds of callback that have not run yet.
func (e *everywhere) missing() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, where := range []string{
		"handshake", "create", "subscribe", "publish", "listener", "authorizer", "added", "removed", "subscribed", "unsubscribed",
		"server incoming", "server reply", "server outgoing", "session incoming", "session reply", "session outgoing", "service", "call", "local",
	} {
		if e.seen[where] == 0 {
			return where
		}
	}
	return ""
}
