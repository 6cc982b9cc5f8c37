package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"
)

// tableNode is a comet of the given name and tag that started at second sec.
func tableNode(name, tag string, sec int64) Node {
	return Node{
		Name: name, Tag: tag, Role: RoleComet, URL: "http://" + name + "-" + tag + "/cometd",
		Addr: "10.0.0.1:" + fmt.Sprint(1000+sec), State: Up, Started: time.Unix(sec, 0),
	}
}

func eventFor(n Node, gone bool) event {
	return event{member: n.memberName(), addr: n.Addr, meta: encodeMeta(n), gone: gone}
}

// withGoodbye adds a goodbye to an event.
func withGoodbye(ev event) event {
	ev.goodbye = true
	return ev
}

// must applies an event that the table has to understand.
func (t *table) must(tb testing.TB, ev event) change {
	tb.Helper()
	_, what, err := t.applyEvent(ev, time.Unix(0, 0))
	if err := errors.Join(err, t.checkConsistency()); err != nil {
		tb.Fatal(err)
	}
	return what
}

func states(v *View) string {
	var out []string
	for _, n := range v.Nodes {
		out = append(out, fmt.Sprintf("%s/%s:%v", n.Name, n.Tag, n.State))
	}
	return strings.Join(out, " ")
}

func TestTable(t *testing.T) {
	a1, a2, b := tableNode("a", "1", 1), tableNode("a", "2", 2), tableNode("b", "1", 3)
	leaving := a1
	leaving.State = Leaving
	samePlace, sameURL := a2, a2
	samePlace.Addr = a1.Addr
	sameURL.URL = a1.URL
	loaded := a1
	loaded.Load = 5
	for _, c := range []struct {
		name   string
		events []event
		want   string
		last   change
	}{
		{"joins", []event{eventFor(b, false), eventFor(a1, false)}, "a/1:up b/1:up", changeJoined},
		{"updates", []event{eventFor(a1, false), eventFor(leaving, false)}, "a/1:leaving", changeUpdated},
		{"the same again", []event{eventFor(loaded, false), eventFor(loaded, false)}, "a/1:up", changeNone},
		{"fails", []event{eventFor(a1, false), eventFor(a1, true)}, "a/1:failed", changeGone},
		{"leaves", []event{eventFor(a1, false), eventFor(leaving, true)}, "a/1:left", changeGone},
		{"says goodbye", []event{eventFor(a1, false), {member: a1.memberName(), goodbye: true}}, "a/1:leaving", changeUpdated},
		{"says goodbye and goes", []event{eventFor(a1, false), {member: a1.memberName(), goodbye: true}, eventFor(a1, true)}, "a/1:left", changeGone},
		{"both at once", []event{eventFor(a1, false), withGoodbye(eventFor(a1, true))}, "a/1:left", changeGone},
		{"its goodbye comes late", []event{eventFor(a1, false), eventFor(a1, true), {member: a1.memberName(), goodbye: true}}, "a/1:left", changeGone},
		{"an unknown says goodbye", []event{{member: "x/1", goodbye: true}}, "", changeNone},
		{"heard of only when gone", []event{eventFor(a1, true)}, "a/1:failed", changeGone},
		{"comes back to life", []event{eventFor(a1, false), eventFor(a1, true), eventFor(a1, false)}, "a/1:up", changeJoined},
		{"fails twice", []event{eventFor(a1, true), eventFor(a1, true)}, "a/1:failed", changeGone},
		{"a new incarnation", []event{eventFor(a1, false), eventFor(a1, true), eventFor(a2, false)}, "a/1:failed a/2:up", changeJoined},
		{"new before the old is noticed", []event{eventFor(a2, false), eventFor(a1, false)}, "a/1:up a/2:up", changeJoined},
		{"new in the place of the old", []event{eventFor(a1, false), eventFor(samePlace, false)}, "a/1:failed a/2:up", changeJoined},
		{"new at the URL of the old", []event{eventFor(leaving, false), eventFor(sameURL, false)}, "a/1:left a/2:up", changeJoined},
		{"the gone before the live", []event{eventFor(a1, false), eventFor(a2, true)}, "a/2:failed a/1:up", changeGone},
	} {
		t.Run(c.name, func(t *testing.T) {
			table := newTable(10)
			last := changeNone
			for _, ev := range c.events {
				last = table.must(t, ev)
			}
			if got := states(table.buildView()); got != c.want {
				t.Errorf("view %q, want %q", got, c.want)
			}
			if last != c.last {
				t.Errorf("change %d, want %d", last, c.last)
			}
		})
	}
}

func TestTheGoneAreBounded(t *testing.T) {
	table := newTable(3)
	live := tableNode("z", "1", 1)
	table.must(t, eventFor(live, false))
	for i := range int64(10) {
		n := tableNode("a", fmt.Sprint(i), i)
		table.must(t, eventFor(n, false))
		table.must(t, eventFor(n, true))
	}
	if got := states(table.buildView()); got != "a/7:failed a/8:failed a/9:failed z/1:up" {
		t.Errorf("view %q", got)
	}
}

func TestMalformedEventsChangeNothing(t *testing.T) {
	table := newTable(10)
	a := tableNode("a", "1", 1)
	table.must(t, eventFor(a, false))
	for name, ev := range map[string]event{
		"garbage of a new node":   {member: "x/1", addr: "1.2.3.4:5", meta: []byte("junk")},
		"garbage of a known node": {member: a.memberName(), addr: a.Addr, meta: []byte{}},
		"another's metadata":      {member: "x/1", addr: "1.2.3.4:5", meta: encodeMeta(a)},
		"garbage, gone, unknown":  {member: "x/1", addr: "1.2.3.4:5", gone: true},
	} {
		if _, what, err := table.applyEvent(ev, time.Now()); err == nil || what != changeNone {
			t.Errorf("%s: change %d, %v", name, what, err)
		}
	}
	if got := states(table.buildView()); got != "a/1:up" {
		t.Errorf("view %q", got)
	}
	// A departure is applied even with malformed metadata.
	table.must(t, event{member: a.memberName(), addr: a.Addr, meta: []byte("junk"), gone: true})
	if got := states(table.buildView()); got != "a/1:failed" {
		t.Errorf("view %q", got)
	}
}

func TestUpdaterCountsAndLogsMalformedEvents(t *testing.T) {
	core, seen := observer.New(zapcore.InfoLevel)
	count := &counters{}
	k := &updater{
		inbox: newInbox(), hub: newViewHub(&View{}), table: newTable(10),
		logs: newGossipLog(zap.New(core), count),
	}
	for i := range 100 {
		k.inbox.put(event{member: "bad/" + fmt.Sprint(i), addr: "1.2.3.4:5", meta: []byte("junk")})
	}
	k.inbox.put(eventFor(tableNode("a", "1", 1), false))
	k.applyPending()
	if got := count.malformed.Load(); got != 100 {
		t.Errorf("%d counted", got)
	}
	if n := seen.FilterMessageSnippet("node ignored").Len(); n != lineBurst {
		t.Errorf("%d log lines, want %d", n, lineBurst)
	}
	if got := states(k.hub.currentView()); got != "a/1:up" {
		t.Errorf("view %q", got)
	}
}

func TestInboxKeepsTheLatestEvent(t *testing.T) {
	b := newInbox()
	n := tableNode("a", "1", 1)
	for range 1000 {
		b.put(eventFor(n, false))
	}
	b.put(eventFor(n, true))
	got := b.takeAll()
	if len(got) != 1 || !got[n.memberName()].gone {
		t.Errorf("took %v", got)
	}
	if len(b.wake) != 1 || len(b.takeAll()) != 0 {
		t.Error("not one token, or not empty")
	}
	bye := event{member: n.memberName(), goodbye: true}
	b.put(bye)
	b.put(eventFor(n, true))
	b.put(bye)
	if got := b.takeAll()[n.memberName()]; !got.gone || !got.goodbye || got.addr != n.Addr {
		t.Errorf("a goodbye and a departure became %+v", got)
	}
	for i := range 2 * maxGoodbyes {
		b.put(event{member: fmt.Sprint("x/", i), goodbye: true})
	}
	if got := len(b.takeAll()); got != maxGoodbyes {
		t.Errorf("%d goodbyes were kept", got)
	}
}

func TestDuplicateNames(t *testing.T) {
	table := newTable(10)
	at := func(sec int64) time.Time { return time.Unix(sec, 0) }
	apply := func(ev event, sec int64) { _, _, _ = table.applyEvent(ev, at(sec)) }
	one, two, other := tableNode("a", "1", 1), tableNode("a", "2", 2), tableNode("b", "1", 1)
	apply(eventFor(one, false), 0)
	apply(eventFor(other, false), 0)
	apply(eventFor(two, false), 10)
	if due, wait := table.dueDuplicates(at(12), 5*time.Second); len(due) != 0 || wait != 3*time.Second {
		t.Errorf("too early: %v, wait %v", due, wait)
	}
	due, wait := table.dueDuplicates(at(15), 5*time.Second)
	if !slices.Equal(due, []duplicate{{"a/1", "a/2"}}) || wait != 0 {
		t.Errorf("due: %v, wait %v", due, wait)
	}
	if due, _ := table.dueDuplicates(at(99), 5*time.Second); len(due) != 0 {
		t.Errorf("again: %v", due)
	}
	// A balancer may have the name of a comet.
	balancer := tableNode("b", "2", 3)
	balancer.Role, balancer.URL = RoleBalancer, ""
	apply(eventFor(balancer, false), 20)
	if due, wait := table.dueDuplicates(at(99), 5*time.Second); len(due) != 0 || wait != 0 {
		t.Errorf("a comet and a balancer: %v, wait %v", due, wait)
	}
	// The usual case: the old one is found dead in time.
	apply(eventFor(two, true), 100)
	apply(eventFor(tableNode("a", "3", 3), false), 100)
	apply(eventFor(one, true), 101)
	if due, wait := table.dueDuplicates(at(200), 5*time.Second); len(due) != 0 || wait != 0 {
		t.Errorf("after a restart: %v, wait %v", due, wait)
	}
}

// All nodes of the former view are kept, even beyond the limit, and all but this node itself are redialled.
func TestAddFormer(t *testing.T) {
	self := Node{Name: "a", Tag: "2", Role: RoleComet}
	for limit, nodes := range map[int]int{1: 2, 10: 4} {
		known := newTable(limit)
		known.importFormerView(&View{Nodes: []Node{
			{Name: "a", Tag: "1", Role: RoleComet, Addr: "10.0.0.1:1", State: Up},
			{Name: "a", Tag: "3", Role: RoleBalancer, Addr: "10.0.0.1:2", State: Up},
			{Name: "b", Tag: "1", Role: RoleComet, Addr: "10.0.0.2:1", State: Leaving},
			{Name: "c", Tag: "1", Role: RoleComet, Addr: "10.0.0.3:1", State: Left},
		}}, &self)
		v := known.buildView()
		if lost := v.failedNodeAddrs(); !slices.Equal(lost, []string{"10.0.0.1:2", "10.0.0.2:1"}) {
			t.Errorf("with room for %d it looks for %v", limit, lost)
		}
		if len(v.Nodes) != nodes {
			t.Errorf("with room for %d it knows %v", limit, v.Nodes)
		}
		for _, n := range v.Nodes {
			if n.State.Live() {
				t.Errorf("%s/%s is taken for %v", n.Name, n.Tag, n.State)
			}
		}
	}
}
