package presence_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/comet/presence"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestJoinsAndLeaves(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		n := startAlone(t)
		watcher := open(t, n, "", asking+"/")
		watcher.gets(settled, `{"users":[],"count":0}`)
		first := open(t, n, "ann", room)
		watcher.gets(settled, `{"joined":["ann"],"left":[],"count":1}`)

		second := open(t, n, "ann", room)
		open(t, n, "", room)
		open(t, n, "bob", "/rooms/*", "/rooms/2", "/rooms/1/a")
		must(t, first.Disconnect())
		watcher.gets(2 * linger)

		must(t, second.Unsubscribe(room))
		watcher.gets(linger - settled)
		must(t, second.subscribe(room))
		watcher.gets(2 * linger)

		must(t, second.Disconnect())
		late := open(t, n, "", asking)
		late.gets(linger-time.Millisecond, `{"users":["ann"],"count":1}`)
		watcher.gets(0)
		watcher.gets(settled, `{"joined":[],"left":["ann"],"count":0}`)
		late.gets(0, `{"joined":[],"left":["ann"],"count":0}`)

		must(t, late.Unsubscribe(asking))
		open(t, n, "a \"b\"\n日本", room)
		late.gets(settled)
		must(t, late.subscribe(asking))
		late.gets(settled, `{"users":["a \"b\"\n日本"],"count":1}`)
		if got := metrics(t, n); got != "[0 2 2 2]" {
			t.Errorf("the metrics are %s", got)
		}
	})
}

func TestASessionGetsAnotherUser(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		n := startAlone(t)
		b := open(t, n, "", room, asking)
		b.gets(settled, `{"users":[],"count":0}`)
		must(t, n.Seti().Associate("ann", b.Session()))
		b.gets(settled, `{"joined":["ann"],"left":[],"count":1}`)
		must(t, n.Seti().Associate("bob", b.Session()))
		b.gets(linger+settled, `{"joined":["bob"],"left":[],"count":2}`, `{"joined":[],"left":["ann"],"count":1}`)
		n.Seti().Disassociate(b.Session())
		b.gets(linger+settled, `{"joined":[],"left":["bob"],"count":0}`)
	})
}

// A listener may end a session before presence has heard of its subscription.
func TestEventsOutOfOrder(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		n := startAlone(t)
		b := open(t, n, "ann")
		b.Session().Disconnect()
		n.Presence().Update(b.Session(), room)
		n.Presence().Update(b.Session(), asking)
		n.Presence().Update(open(t, n, "bob").Session(), room)
		// And the end of a subscription may be heard after the next has begun.
		again := open(t, n, "cy", room, asking)
		n.Presence().Update(again.Session(), room)
		n.Presence().Update(again.Session(), asking)
		time.Sleep(linger + settled)
		if got, users := metrics(t, n), usersOf(t, n, room); got != "[0 1 1 1]" || !slices.Equal(users, []string{"cy"}) {
			t.Errorf("the metrics are %s, and the users %q", got, users)
		}
		must(t, again.Disconnect())
		time.Sleep(linger + settled)
		if got := metrics(t, n); got != "[0 0 0 0]" {
			t.Errorf("the metrics are %s", got)
		}
	})
}

func TestOnlyTheNumberOfACrowd(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		n := startAlone(t)
		for i := range 200 {
			open(t, n, fmt.Sprint("user-", i), room)
		}
		watcher := open(t, n, "", asking)
		time.Sleep(settled)
		list := watcher.take()
		if got := new(page).read(t, list...).names(); len(list) != 1 || len(got) != 200 {
			t.Fatalf("got %s", list)
		}
		ann := open(t, n, "ann", room)
		watcher.gets(settled, `{"count":201}`)
		late := open(t, n, "", asking)
		late.gets(settled, `{"count":201}`)
		watcher.gets(0)
		if got := usersOf(t, n, room); len(got) != 201 || !slices.IsSorted(got) {
			t.Errorf("the program gets %q", got)
		}
		must(t, ann.Disconnect())
		watcher.gets(linger+settled, list...)
		late.gets(0, list...)
	})
}

func TestBatchesArePaced(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		n := startAlone(t)
		watcher := open(t, n, "", asking)
		for i := range 100 {
			time.Sleep(20 * time.Millisecond)
			open(t, n, fmt.Sprint("user-", i), room)
		}
		time.Sleep(settled)
		if got := watcher.take(); len(got) > 6 || new(page).read(t, got...).count != 100 {
			t.Errorf("got %s", got)
		}
	})
}

func TestAListAgainAfterADroppedBatch(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		n := startAlone(t, func(cfg *node.Config) { cfg.Server.MaxQueue, cfg.Server.FullQueue = 2, comet.FullQueueDrop })
		watcher, reading := open(t, n, ""), make(chan struct{})
		must(t, watcher.Subscribe(asking, func(*bayeux.Message) { <-reading }))
		must(t, watcher.subscribe(asking))
		for i := range 5 {
			time.Sleep(settled)
			open(t, n, fmt.Sprint("user-", i), room)
		}
		close(reading)
		time.Sleep(settled)
		if got := watcher.take(); len(got) > 5 || new(page).read(t, got...).count != 5 {
			t.Errorf("got %s", got)
		}
	})
}

func TestNobodyOverhearsOrForges(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		n := startAlone(t)
		watcher, wide := open(t, n, "ann", room, asking), open(t, n, "eve", "/**", "/presence/**", "/presence/rooms/**", "/presence/presence/rooms/1")
		watcher.gets(settled, `{"users":["ann"],"count":1}`)
		if err := wide.subscribe("/presence/rooms/*"); !errors.Is(err, bayeux.ErrorSubscriptionInvalid) {
			t.Errorf("asking for a pattern: %v", err)
		}
		channel, err := n.Server().Channel(asking)
		must(t, err)
		if wide.Publish(asking, 1) == nil || wide.Publish(asking+"/", 1) == nil || channel.Publish(nil, 1) == nil {
			t.Error("a publish has succeeded")
		}
		watcher.gets(settled)
		wide.gets(0)

		other := open(t, n, "bob", "/lobby", "/presence/lobby")
		must(t, wide.Publish("/presence/lobby", 2))
		other.gets(settled, "2")
		for _, name := range []string{"/lobby", "/rooms/*", asking, "rooms", ""} {
			if _, err := n.Presence().Users(t.Context(), name); !errors.Is(err, presence.ErrChannel) {
				t.Errorf("the users of %q: %v", name, err)
			}
		}
		if got := metrics(t, n); got != "[0 1 1 1]" {
			t.Errorf("the metrics are %s", got)
		}
	})
}

type fussyPolicy struct{ comet.DefaultPolicy }

func (fussyPolicy) CanCreate(_ *comet.Session, channel string, _ *comet.Message) comet.Decision {
	return comet.Decision{Allowed: channel != "/rooms/new" && strings.HasPrefix(channel, "/rooms/")}
}

func (fussyPolicy) CanSubscribe(_ *comet.Session, channel string, _ *comet.Message) comet.Decision {
	return comet.Decision{Allowed: channel != "/rooms/private" && strings.HasPrefix(channel, "/rooms/"), Reason: "private"}
}

func TestWhoMaySubscribeMayAsk(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		n := startAlone(t)
		n.Server().SetPolicy(fussyPolicy{})
		locked, err := n.Server().Channel("/rooms/locked")
		must(t, err)
		locked.AddAuthorizer(comet.GrantTo(comet.OperationPublish))
		for _, channel := range []string{room, "/rooms/new", "/rooms/private", "/rooms/locked"} {
			b := open(t, n, "ann")
			asked := b.subscribe("/presence" + channel)
			if subscribed := b.subscribe(channel); fmt.Sprint(asked) != fmt.Sprint(subscribed) || (asked == nil) != (channel == room) {
				t.Errorf("%s: asking: %v, subscribing: %v", channel, asked, subscribed)
			}
			if asked != nil {
				b.gets(settled)
			}
		}
	})
}

func TestLimits(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		n := startAlone(t)
		long := "/rooms/" + strings.Repeat("x", 1000)
		eve := open(t, n, "eve")
		for i := range 2100 {
			must(t, eve.subscribe(fmt.Sprint(long, i)))
			must(t, eve.Unsubscribe(fmt.Sprint(long, i)))
		}
		open(t, n, "ann", long+"1", "/presence"+long+"1").gets(settled, `{"users":["ann","eve"],"count":2}`)
		if got := metrics(t, n); got != "[100 2001 2001 1]" {
			t.Errorf("the metrics are %s", got)
		}
		time.Sleep(linger)

		// Such a name takes 6 KB in JSON.
		for _, user := range []string{"a", "b"} {
			b := open(t, n, user+strings.Repeat("\x00", 1023))
			for i := range 1500 {
				must(t, b.subscribe(fmt.Sprint("/rooms/", i)))
				must(t, b.Unsubscribe(fmt.Sprint("/rooms/", i)))
			}
		}
		if got := metrics(t, n); got != "[1057 2044 2044 1]" {
			t.Errorf("the metrics are %s", got)
		}
		time.Sleep(linger + settled)
		open(t, n, "eve", room)
		if got := metrics(t, n); got != "[1057 2 2 1]" {
			t.Errorf("the metrics are %s", got)
		}
	})
}

func TestBadChannels(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"", "rooms", "/rooms/*/a", "/meta/**", "/service/a", "/oort/**", "/presence/**", asking} {
		if _, err := node.New(node.Config{URL: "http://alone/cometd", PresenceChannels: []string{"/**", name}}); err == nil || !strings.Contains(err.Error(), "presence-channels") {
			t.Errorf("%q: %v", name, err)
		}
	}
}

// With /**, whatever lies below /presence is about an ordinary channel, or is one.
func FuzzChannels(f *testing.F) {
	for _, name := range []string{room, asking, "/presence", "/presence/presence/a", "/presence/oort/a", "/presence/meta/a", "/presence/service/a", "/presence/**"} {
		f.Add(name)
	}
	n, err := node.New(node.Config{URL: "http://alone/cometd", PresenceChannels: []string{"/**"}})
	must(f, err)
	f.Fuzz(func(t *testing.T, name string) {
		source, below := strings.CutPrefix(name, "/presence/")
		source = "/" + source
		want := below && !comet.Reserved(source) && bayeux.KindOf(source) == bayeux.Broadcast && !strings.HasPrefix(source, "/presence/")
		if got := n.Server().Derived(name); got != want {
			t.Errorf("%q is derived: %t", name, got)
		}
	})
}

// BenchmarkJoin takes the same time in rooms of any size.
func BenchmarkJoin(b *testing.B) {
	for _, size := range []int{10, 100_000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			n, err := node.New(node.Config{URL: "http://alone/cometd", PresenceChannels: []string{room}})
			must(b, err)
			for i := range size {
				open(b, n, fmt.Sprint("user-", i), room)
			}
			joiner := open(b, n, "", room)
			for i := 0; b.Loop(); i++ {
				must(b, n.Seti().Associate(fmt.Sprint("new-", i), joiner.Session()))
			}
		})
	}
}
