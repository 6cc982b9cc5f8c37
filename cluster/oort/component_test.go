package oort_test

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	toAll = "/oort/test"
	toOne = "/service/oort/test"
)

// part is a component that notes what it is told, by the other comet's URL.
type part struct {
	t          *testing.T
	unregister func()
	mu         sync.Mutex
	events     map[string][]string
}

func (n *node) part() *part {
	n.t.Helper()
	p := &part{t: n.t, events: map[string][]string{}}
	var err error
	p.unregister, err = n.cloud.Register(oort.Component{
		Channels:    []string{toAll, toOne},
		OnJoin:      func(m oort.Member) { p.note(m, "join "+m.ID) },
		OnLeave:     func(m oort.Member) { p.note(m, "leave "+m.ID) },
		OnSubscribe: func(m oort.Member, channel string) { p.note(m, "subscribe "+channel) },
		OnMessage:   func(from oort.Member, m *bayeux.Message) { p.note(from, string(m.Data)) },
	})
	must(n.t, err)
	return p
}

func (p *part) note(m oort.Member, event string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.events[m.URL] = append(p.events[m.URL], event)
}

// heard checks all that the part has been told of a comet since the last call.
func (p *part) heard(of *node, want ...string) {
	p.t.Helper()
	time.Sleep(time.Second)
	synctest.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	if got := p.events[of.url]; !slices.Equal(got, want) {
		p.t.Errorf("of %s: %q, want %q", of.url, got, want)
	}
	delete(p.events, of.url)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestComponentsSendToOneAndToAll(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		nodes := trio(t, nil)
		a, b, c := nodes[0], nodes[1], nodes[2]
		everything := []*user{a.user(t), b.user(t), c.user(t)}
		for _, u := range everything {
			u.subscribe("/**")
		}
		atA := a.part()
		atA.heard(b, "join "+b.cloud.ID())
		atB := b.part()
		atA.heard(b, "subscribe "+toAll)
		atB.heard(a, "join "+a.cloud.ID())

		var broadcast, published []string
		for i := range 100 {
			broadcast, published = append(broadcast, strconv.Itoa(i), `"b"`), append(published, strconv.Itoa(i))
			must(t, a.cloud.Broadcast(toAll, bayeux.RawJSON(strconv.Itoa(i))))
			must(t, a.cloud.Send(b.url, toAll, `"b"`))
			must(t, b.cloud.Send(a.url, toOne, bayeux.RawJSON(strconv.Itoa(i))))
		}
		atB.heard(a, broadcast...)
		atA.heard(b, published...)
		if err := a.cloud.Send(c.url, toAll, "1"); !errors.Is(err, oort.ErrUnreachable) {
			t.Errorf("to a comet that observes only /**: %v", err)
		}
		if n := c.metric("halley_oort_dropped_total", "cluster"); n != 0 {
			t.Errorf("the comet without the component got %v messages", n)
		}

		atC := c.part()
		atC.heard(a, "join "+a.cloud.ID())
		must(t, a.cloud.Send(c.url, toAll, `"c"`))
		must(t, a.cloud.Broadcast(toAll, `"all"`))
		atC.heard(a, `"c"`, `"all"`)
		atB.heard(a, `"all"`)

		atB.unregister()
		must(t, a.cloud.Send(b.url, toOne, "1"))
		atB.heard(a)
		if err := a.cloud.Send(b.url, toAll, "1"); !errors.Is(err, oort.ErrUnreachable) {
			t.Errorf("to a comet whose component has gone: %v", err)
		}
		everything[0].publish("/last", "1")
		for _, u := range everything {
			u.gets("/last 1")
		}
	})
}

func TestComponentsAreToldOnceWhoJoinsAndLeaves(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := start(t, plan{})
		atA := a.part()
		linked := plan{addr: "b:8080", change: func(c *oort.Config) { c.Static = []string{a.url} }}
		b := start(t, linked)
		b.part()
		arrival := func() []string { return []string{"join " + b.cloud.ID(), "subscribe " + toAll} }
		atA.heard(b, arrival()...)

		heal := a.cutFrom(b)
		must(t, b.cloud.Broadcast(toAll, `"through a cut"`))
		time.Sleep(time.Second)
		heal()
		mesh(t, a, b)
		atA.heard(b, `"through a cut"`)

		heal = a.cutFrom(b)
		time.Sleep(2 * time.Minute)
		atA.heard(b, "leave "+b.cloud.ID())
		heal()
		mesh(t, a, b)
		atA.heard(b, arrival()...)

		// Restarted without a goodbye, before its session has expired.
		heal = a.cutFrom(b)
		b.stop()
		heal()
		left := "leave " + b.cloud.ID()
		b = start(t, linked)
		b.part()
		mesh(t, a, b)
		atA.heard(b, append([]string{left}, arrival()...)...)

		b.stop()
		atA.heard(b, "leave "+b.cloud.ID())
	})
}

// observer returns a part that notes when n is about to subscribe at from, and when it has.
func (n *node) observer(from *node) *part {
	n.t.Helper()
	const channel = "/oort/observed"
	p := &part{t: n.t, events: map[string][]string{}}
	_, err := from.cloud.Register(oort.Component{
		Channels:    []string{channel},
		OnSubscribe: func(oort.Member, string) { p.note(oort.Member{URL: from.url}, "subscribed") },
	})
	must(n.t, err)
	_, err = n.cloud.Register(oort.Component{
		Channels:  []string{channel},
		OnObserve: func(m oort.Member) { p.note(m, "observe "+m.ID) },
	})
	must(n.t, err)
	p.heard(from, "subscribed")
	return p
}

// Only the session of a's link expires, so b stays a member.
func TestComponentsAreToldOfANewSessionOfTheirLink(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		m, link := newMembers(), new(meddler)
		a, b := start(t, plan{members: m, change: link.dial}), start(t, plan{members: m})
		m.set(a, b)
		mesh(t, a, b)
		atA := a.observer(b)
		link.down.Store(true)
		time.Sleep(2 * time.Minute)
		link.down.Store(false)
		mesh(t, a, b)
		atA.heard(b, "observe "+b.cloud.ID(), "subscribed")
	})
}

func TestMistakesOfComponents(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		const absent = "http://absent:8080/cometd"
		a := start(t, plan{change: func(c *oort.Config) { c.Static = []string{absent} }})
		a.part()
		for _, channel := range []string{"/chat", "/oort/**", "/oort/cloud", "/service/oort", "/service/x", "/oort/x/", "", toAll} {
			if _, err := a.cloud.Register(oort.Component{Channels: []string{channel}}); err == nil {
				t.Errorf("%q was registered", channel)
			}
		}
		if a.cloud.Broadcast("/chat", "1") == nil || a.cloud.Broadcast(toOne, "1") == nil || a.cloud.Broadcast(toAll, "{") == nil {
			t.Error("a bad message was broadcast")
		}
		if err := a.cloud.Send("http://unknown/cometd", toOne, "1"); !errors.Is(err, oort.ErrUnreachable) {
			t.Errorf("to an unknown comet: %v", err)
		}
		large := bayeux.RawJSON(strconv.Quote(strings.Repeat("x", 9<<20)))
		must(t, a.cloud.Send(absent, toOne, large))
		if err := a.cloud.Send(absent, toOne, large); !errors.Is(err, oort.ErrFull) {
			t.Errorf("beyond the limit: %v", err)
		}
		a.stop()
		if n := a.metric("halley_oort_dropped_total", "unsent"); n != 1 {
			t.Errorf("%v messages are counted as unsent", n)
		}
	})
}
