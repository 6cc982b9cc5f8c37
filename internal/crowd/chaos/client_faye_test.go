package chaos

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/crowdtest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const refusedConnect = `[{"channel":"/meta/connect","successful":false,"error":"500::busy"}]`

func TestConnectsAfterABrokenSocket(t *testing.T) {
	const held, immediate = "websocket", `websocket{"timeout":0}`
	for name, c := range map[string]struct {
		like   Like
		isLost bool
		want   []string // the connects of the last session, from the fault on
	}{
		"javascript keeps its session": {LikeJavaScript, false, []string{immediate, held}},
		"java keeps its session":       {LikeJava, false, []string{immediate, held}},
		"faye keeps its session":       {LikeFaye, false, []string{held}},
		"javascript loses its session": {LikeJavaScript, true, []string{immediate, held}},
		"faye loses its session":       {LikeFaye, true, []string{`long-polling{"timeout":0}`, held}},
	} {
		// The shorter run publishes nothing after the client's return.
		for _, duration := range []time.Duration{time.Second, 8 * time.Second} {
			t.Run(fmt.Sprint(name, " in ", duration), func(t *testing.T) {
				testenv.Run(t, func(t *testing.T) {
					server := crowdtest.New(t)
					server.Advice = `{"reconnect":"retry","timeout":60000}`
					var subscriber string
					var got []string
					server.Refuse = func(session string, n int, m *bayeux.Message) string {
						switch {
						case m.Channel == bayeux.MetaSubscribe:
							subscriber = session
							got = nil
						case m.Channel == bayeux.MetaConnect && session == subscriber:
							got = append(got, m.ConnectionType+string(m.Advice))
						case !strings.HasPrefix(m.Channel, "/meta/") && !c.isLost && n == 1: // This is the second publish.
							got = nil
							server.Cut(subscriber)
						}
						return ""
					}
					cfg := quickConfig(server.URL)
					cfg.Clients = 1
					cfg.Rooms = 1
					cfg.Publishers = 1
					cfg.Rate = 2
					cfg.Like = c.like
					cfg.Transport = crowd.WebSocket
					cfg.Duration = duration
					cfg.Grace = 8 * time.Second
					cfg.Plan = []Planned{{At: 250 * time.Millisecond, Act: act(func() { server.Forget(func(string, int) bool { return c.isLost }) })}}
					o := mustRun(t, cfg).Total
					if !slices.Equal(got, c.want) {
						t.Errorf("got the connects %q, want %q", got, c.want)
					}
					if o.Hit != 1 || o.Away != 0 || o.Back.Count != 1 || o.Refused != 0 {
						t.Errorf("got %+v, want one client that came back once, and no refused publish", o)
					}
					if c.like == LikeFaye {
						checkMillis(t, "back", o.Back.Max, retryFaye)
					}
				})
			})
		}
	}
}

func TestWhenARepeatedPollCountsAsBack(t *testing.T) {
	const hold = 40 * time.Second
	const accepted = `[{"channel":"/meta/connect","successful":true}]`
	nothing := func(*client) {}
	nextFault := func(c *client) { c.run.tally.beginWindow("another fault", c.run.now()) }
	for name, c := range map[string]struct {
		meanwhile func(*client)
		reply     string
		wantBack  bool // since it sent the poll
	}{
		"the room is quiet":        {nothing, accepted, true},
		"the next fault ends it":   {nextFault, refusedConnect, true},
		"it is refused late":       {nothing, refusedConnect, false},
		"the server never replies": {nextFault, "", false},
		"a message is overdue": {func(c *client) {
			c.room.markSent(10, 10*time.Second)
			c.room.addPublishOutcome(10, fateReceived)
		}, accepted, false},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				var a *client
				a = newLoneClient(t, Kind{Transport: crowd.LongPolling, Like: LikeFaye}, func(m *bayeux.Message) string {
					if m.Advice != "" {
						t.Errorf("got the advice %s, want none", m.Advice)
					}
					time.Sleep(hold)
					c.meanwhile(a)
					return c.reply
				})
				a.everConnected = true
				a.established = true
				a.failure = &failure{step: stepConnect}
				a.markDisconnected(0)
				time.Sleep(retryFaye)
				failed := a.tryConnect(stepConnect)
				if isBack := !a.away; isBack != c.wantBack {
					t.Fatalf("back: got %v, want %v (failure: %v)", isBack, c.wantBack, failed)
				}
				if c.wantBack {
					checkMillis(t, "back", a.hitIn.groups[0].back.percentiles().Max, retryFaye)
				}
				if c.reply == "" {
					checkMillis(t, "the deadline", toMillis(a.run.now()-retryFaye), 72*time.Second)
				}
			})
		})
	}
}

// A publisher gets no message that could end a held connect, so it must not wait for one.
func TestFayePublisherAsksForAnImmediateReply(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		var got bayeux.RawJSON
		c := newLoneClient(t, Kind{Transport: crowd.LongPolling, Like: LikeFaye}, func(m *bayeux.Message) string {
			got = m.Advice
			return successful(m, "")
		})
		c.publisher = &publisher{}
		c.everConnected = true
		c.established = true
		if failed := c.tryConnect(stepConnect); failed != nil || got != `{"timeout":0}` {
			t.Errorf("got the advice %q and the failure %v, want a timeout of 0 and no failure", got, failed)
		}
	})
}
