package oort

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// linkToCometD exchanges both handshakes with a CometD server at urlB. The server's session here is named after its id.
func (c *Cloud) linkToCometD(t *testing.T, id string) *link {
	t.Helper()
	c.handshakeFrom(t, id, extOf(urlB, id))
	l := c.links[urlB]
	l.onCometDHandshake(t, id)
	return l
}

func (l *link) onCometDHandshake(t *testing.T, id string) {
	t.Helper()
	l.onHandshake(reply(t, `{"channel":"/meta/handshake","successful":true,"ext":{"`+ExtKey+`":{"oortURL":"`+urlB+`","oortId":"`+id+`"}}}`))
}

// wantChanges answers the link's next requests, and compares those that concern ordinary channels.
func wantChanges(t *testing.T, l *link, want ...string) {
	t.Helper()
	got := slices.DeleteFunc(answer(t, l), func(request string) bool { return strings.Contains(request, "/oort") })
	slices.Sort(got)
	equal(t, "the link's requests", got, want)
	l.cloud.mustBeConsistent(t)
}

func TestCometDIsAskedForWhatItSharesAndNotForClientsChannels(t *testing.T) {
	t.Parallel()
	core, logs := observer.New(zap.InfoLevel)
	c, _ := newTestCloud(t, func(cfg *Config) { cfg.Channels, cfg.Log = []string{"/listed"}, zap.New(core) })
	c.Interest("/game/1", true)
	l := c.linkToCometD(t, "java")
	c.joinFrom(t, "java", urlB, "java", "/game/*", "/news", "/listed")
	wantChanges(t, l, "subscribe /game/*", "subscribe /listed", "subscribe /news")

	for _, channel := range []string{"/game/2", "/news", "/local/1", "/local/2"} {
		c.Interest(channel, true)
		wantChanges(t, l)
		c.Interest(channel, false)
		wantChanges(t, l)
	}
	if got := logs.FilterMessageSnippet("does not forward").All(); len(got) != 1 || got[0].ContextMap()["channel"] != "/local/1" {
		t.Errorf("got the hints %v, want one for /local/1", got)
	}

	c.changeFrom("java", bayeux.MetaSubscribe, "/later/**")
	c.changeFrom("java", bayeux.MetaUnsubscribe, "/game/*")
	c.changeFrom("java", bayeux.MetaUnsubscribe, "/listed")
	wantChanges(t, l, "subscribe /later/**", "unsubscribe /game/*")
}

func TestSharedChannelsOutliveSessionsButNotTheIncarnation(t *testing.T) {
	t.Parallel()
	c, _ := newTestCloud(t, nil)
	c.handshakeFrom(t, "first", extOf(urlB, "java"))
	c.joinFrom(t, "first", urlB, "java", "/kept", "/old")
	l := c.links[urlB]
	l.onCometDHandshake(t, "java") // The server's join has overtaken this reply.
	wantChanges(t, l, "subscribe /kept", "subscribe /old")

	c.PeerGone("first", false)
	c.handshakeFrom(t, "second", extOf(urlB, "java"))
	wantChanges(t, l)
	c.joinFrom(t, "second", urlB, "java", "/kept", "/new")
	wantChanges(t, l, "subscribe /new", "unsubscribe /old")

	l.connectionChanged(evEnded)
	l.onCometDHandshake(t, "java")
	wantChanges(t, l, "subscribe /kept", "subscribe /new")

	l.connectionChanged(evEnded)
	c.linkToCometD(t, "restarted")
	wantChanges(t, l)
}

func TestSubscribeWaitsOnlyForThePatternsThatCarryItsChannel(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		c, _ := newTestCloud(t, nil)
		l := c.linkToCometD(t, "java")
		answer(t, l)
		subscribe := func(channel string) (isConfirmed func() bool) {
			c.Interest(channel, true)
			return startConfirmed(t.Context(), c, channel)
		}
		game, wider, local, refused := subscribe("/game/1"), subscribe("/**"), subscribe("/local"), subscribe("/refused/1")
		check := func(when string, want ...bool) {
			t.Helper()
			equal(t, "confirmed "+when, []bool{game(), wider(), local(), refused()}, want)
		}
		check("before the server's join", false, false, false, false)
		c.joinFrom(t, "java", urlB, "java", "/game/*", "/refused/*")
		check("after the server's join", false, false, true, false)
		answer(t, l, "/refused/*")
		check("after the replies", true, true, true, true)

		c.changeFrom("java", bayeux.MetaSubscribe, "/game/**")
		if !subscribe("/game/2")() {
			t.Error("a subscribe waits although a confirmed pattern covers its channel")
		}
		for channel, want := range map[string]bool{"/game/1": true, "/local": true, "/refused/1": false, "/game/1/chat": false} {
			if _, got := c.SteadyLinks(channel); got != want {
				t.Errorf("steady for %s is %v, want %v", channel, got, want)
			}
		}
	})
}

func TestSharedChannelsAreLimited(t *testing.T) {
	t.Parallel()
	c, _ := newTestCloud(t, nil)
	c.handshakeFrom(t, "java", extOf(urlB, "java"))
	for i := range maxShared + 1 {
		c.handlePeerObserve("java", fmt.Sprint("/room/", i), true)
	}
	if kept, denied := len(c.peers["java"].observed), c.counts.denied.Load(); kept != maxShared || denied != 1 {
		t.Errorf("got %d channels and %d denied, want %d and 1", kept, denied, maxShared)
	}
}
